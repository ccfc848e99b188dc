"""Builds a library that shifts a program's wall clock, and none of its other clocks.

libfaketime won't do: it also shifts the timerfd by which Asio runs a timer that is already due, so a server's timers
would stall.
"""

import pathlib
import subprocess

SOURCE = """
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec* now) {
  int result = syscall(SYS_clock_gettime, clock, now);
  if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) now->tv_sec += DAYS * 86400L;
  return result;
}
"""


def build_wrong_clock(library: pathlib.Path, days: int) -> None:
    """Compiles, as the file `library`, an LD_PRELOAD library that shifts the wall clock by `days`."""
    command = ["cc", "-shared", "-fPIC", f"-DDAYS={days}", "-x", "c", "-o", str(library), "-"]
    subprocess.run(command, input=SOURCE, text=True, check=True)
