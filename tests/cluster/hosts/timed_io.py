"""timed_io.py write|read SEED PATH...: overwrites and syncs each file, or checks it. Prints the seconds that each
took."""
import os
import random
import sys
import time

SIZE = 2 << 20


def main(verb: str, seed: str, *paths: str) -> None:
    for path in paths:
        data = random.Random(seed + path).randbytes(SIZE)
        begin = time.monotonic()
        with open(os.open(path, os.O_RDWR | os.O_CREAT if verb == "write" else os.O_RDONLY), verb[0] + "b") as file:
            if verb == "write":
                file.write(data)
                file.flush()
                os.fsync(file)
            else:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                assert file.read() == data, f"{path} has wrong bytes"
        print(time.monotonic() - begin)


if __name__ == "__main__":
    main(*sys.argv[1:])
