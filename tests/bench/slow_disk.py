"""A simulated slow disk: ext4 on a loop device served by slowdisk.c. The data is in memory, so no real disk is
involved.
"""
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from bench_parts import Failed, call, unmount


@dataclass(frozen=True)
class Model:
    """A simulated disk's kind ("solid" or "spinning"), delay per request or seek, and transfer rate. See slowdisk.c."""
    kind: str
    delay_us: int
    mib_s: int


def compile_into(folder: Path) -> Path:
    try:
        call("cc", "-O2", Path(__file__).with_name("slowdisk.c"), "-o", folder / "slowdisk",
             *call("pkg-config", "--cflags", "--libs", "fuse3").split())
    except (Failed, OSError) as error:
        raise Failed(f"cannot compile the slow disk; run 'tools/need build': {error}") from error
    return folder / "slowdisk"


@contextmanager
def mounted(program: Path, model: Model, folder: Path, mib: int) -> Iterator[Path]:
    """Mounts an empty ext4 of `mib` MiB on a slow disk in the new directory `folder`, and yields its root. Needs root.
    """
    image, served, root = folder / "image", folder / "served", folder / "ext4"
    with ExitStack() as undo:
        folder.mkdir()
        call("mount", "-t", "tmpfs", "-o", f"size={mib + 1}m", "slowdisk", folder)
        undo.callback(unmount, folder)
        served.mkdir()
        root.mkdir()
        image.touch()
        os.truncate(image, mib << 20)
        call("mkfs.ext4", "-q", "-b", 4096, "-E", "lazy_itable_init=0,lazy_journal_init=0", image)
        call(program, model.kind, model.delay_us, model.mib_s, image, served)
        undo.callback(unmount, served)
        device = Path(call("losetup", "--direct-io=on", "--find", "--show", served / "disk").strip())
        undo.callback(call, "losetup", "--detach", device)
        # A chunkserver chooses its queue depth by `rotational`. Requests are capped at 512 KiB: larger ones would be
        # split or not depending on where their pages lie in memory, and two halves are served in half the time. Both
        # settings can persist after the loop device is detached, so restore them.
        for name, value in (("rotational", int(model.kind == "spinning")), ("max_sectors_kb", 512)):
            setting = Path("/sys/block", device.name, "queue", name)
            undo.callback(setting.write_text, setting.read_text())
            setting.write_text(str(value))
        call("mount", device, root)
        undo.callback(unmount, root)
        yield root
