"""Kills and restarts the chunkservers of the development cluster in $SHOAL_DIR."""
from __future__ import annotations

import os
import signal
import subprocess
import time
from pathlib import Path


def kill(number: int) -> None:
    os.kill(int(Path(os.environ["SHOAL_DIR"], f"run/chunkserver-{number}.pid").read_text()), signal.SIGKILL)


def start() -> None:
    """Restarts the killed servers, and waits until every chunk has all its replicas again."""
    subprocess.run(["shoal", "dev", "start", "--dir", os.environ["SHOAL_DIR"], "--no-mount"], check=True,
                   stdout=subprocess.DEVNULL)
    until = time.monotonic() + 120
    while subprocess.run(["shoal", "fsck"], stdout=subprocess.DEVNULL).returncode != 0:
        assert time.monotonic() < until, "not everything has its copies"
        time.sleep(0.2)
