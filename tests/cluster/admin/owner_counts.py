"""Setting the first per-user quota counts the existing files by owner. That count must survive a metaserver crash.

SHOAL_LONG=1 uses a million files with 10,000 owners.
"""

import json
import subprocess
import time

import pytest

from support.cluster_site import Site
from support.environment import LONG
from support.wait import await_that

FILES, OWNERS = (1_000_000, 10_000) if LONG else (5000, 500)
FIRST_OWNER = 100_000  # the lowest uid that make_up_files gives to its files


class FilledSite(Site):
    def create(self, *flags: str, replicas: int = 0) -> None:
        self.folder.mkdir()
        line = [f"{self.programs}/make_up_files", f"{self.folder}/metaserver", str(FILES), "0", str(OWNERS)]
        subprocess.run(line, check=True)
        super().create(*flags, replicas=replicas)


def timed(site: Site, *words: str) -> str:
    begin = time.monotonic()
    output = site.run(*words)
    print(f"shoal {' '.join(words)}: {time.monotonic() - begin:.2f} s")
    return output


def count_records(site: Site) -> int:
    (backup := site.top / "backup").unlink(missing_ok=True)
    return int(site.ask("meta", "backup", backup)["records"])


@pytest.mark.parametrize("point", ["quota:counted-some-owners*5", "quota:counted"])  # type: ignore[untyped-decorator]
def test_the_count_begins_again_after_a_kill(point: str) -> None:
    with FilledSite(1) as site:
        site.restart("metaserver", SHOAL_TEST_KILL_AT=point)
        before, begin = count_records(site), time.monotonic()
        line = [f"{site.programs}/shoal", "quota", "set", "shoal:/", "--each-user", "--files", "1M"]
        with subprocess.Popen(line, env=site.environment, stdout=subprocess.DEVNULL) as command:
            await_that("the metaserver is killed", lambda: not site.pid("metaserver"), 120)
            print(f"killed after {time.monotonic() - begin:.2f} s")
            site.restart("metaserver")
        print(f"counted after {time.monotonic() - begin:.2f} s")
        assert command.returncode == 0

        assert len(timed(site, "quota", "show", "shoal:/", "--users").splitlines()) > OWNERS
        for kind in "--users", "--groups":
            owners = json.loads(timed(site, "quota", "show", "shoal:/", kind, "--json"))["owners"]
            expected = {0: FILES // 1000} | {FIRST_OWNER + number: FILES // OWNERS for number in range(OWNERS)}
            assert [(one["id"], one["files"]) for one in owners] == sorted(expected.items(), key=lambda one: -one[1])
        timed(site, "meta", "check")

        assert count_records(site) > before + 2 * OWNERS
        site.run("quota", "remove", "shoal:/")
        site.kill("metaserver")
        site.restart("metaserver")
        await_that("the owners' records are deleted", lambda: count_records(site) < before + 20)
