"""If all metaservers are lost, `shoal monitor` must report it, and the chunkservers' backup must restore the files."""

import shutil
import subprocess

from support.cluster_site import MIB, Site, content
from support.wait import await_that

NOTIFIER = """#!/bin/sh
test -e "$0.failed" || { touch "$0.failed"; exit 1; }
echo "$1 $2" >> "$0.said"
"""


def test_the_loss_of_all_metaservers_is_reported_and_undone() -> None:
    with Site(3, 3, settings={"cluster-backup-every": "1s"}) as site:
        notifier, said, file = site.top / "notify", site.top / "notify.said", site.top / "file"
        notifier.write_text(NOTIFIER)
        notifier.chmod(0o755)
        said.touch()
        file.write_bytes(content(MIB))
        site.run("cp", file, "shoal:/file")
        assert len(site.ask("meta", "backup", "--to-cluster")["servers"]) == 3
        line = [f"{site.programs}/shoal", "monitor", f"--notify={notifier}", "--notify-after", "1s"]
        site.callback(site.enter_context(subprocess.Popen(line, env=site.environment)).kill)
        site.kill(*site.metaservers)
        for server in site.metaservers:
            shutil.rmtree(site.folder / server)
        assert "is back" in site.run("meta", "restore", "--from-cluster", "--to", site.folder / "metaserver")
        await_that("the program is run again", lambda: "unreachable No metaserver answers" in said.read_text())
        site.configure("metaserver", {"backup": str(site.top)})
        site.start("metaserver")
        await_that("the end of the trouble is told", lambda: said.read_text().endswith("ok All is well\n"))
        site.run("cp", "shoal:/file", site.top / "back")
        assert (site.top / "back").read_bytes() == content(MIB)
        site.run("meta", "check", site.top)


def test_a_comment_that_becomes_part_of_a_value_is_named_by_its_line() -> None:
    with Site(1) as site:
        site.stop("chunkserver-1")
        site.configure("chunkserver-1", {"host": '"a # b"', "scrub-rate": "0  # never", "rack": "r1  # top"})
        last = (site.folder / "etc/chunkserver-1.conf").read_text().count("\n")
        said = site.try_start("chunkserver-1").stdout
        assert said.count("warning") == 1 and f"chunkserver-1.conf:{last}:" in said, said
        assert site.ask("servers")["servers"][0]["rack"] == "r1  # top"
