"""Part of upgrade.py: checks how old programs treat --root-squash and --monitor keys, which they do not know."""

import pathlib
import subprocess

from upgrade_features import Mixed, expect

from support.dev_cluster import Cluster
from support.wait import await_that

KINDS = "--root-squash", "--monitor"
COMMANDS = ["status"], ["ls", "shoal:/"], ["cat", "shoal:/file"], ["rm", "shoal:/file"]


def run(folder: pathlib.Path, versions: dict[str, pathlib.Path]) -> None:
    with Mixed(folder, versions, 1, 3) as mixed:
        old, new, config = mixed.old, mixed.new, f"--config={mixed.new.folder}/shoal.conf"

        def allowed(version: Cluster, kind: str) -> set[str]:
            return {one[0] for one in COMMANDS if version.shoal(*one, f"--key={folder / kind}").returncode == 0}

        for kind in KINDS:
            expect(new.shoal("key", "client", kind[2:], kind), "upgrade")
        mixed.change(new, *new.servers)
        for kind in KINDS:
            (folder / kind).touch(0o600)
            make = [str(new.programs / "shoal"), "key", "client", kind[2:], kind, config]
            (folder / kind).write_bytes(subprocess.run(make, capture_output=True, check=True).stdout)
        assert [allowed(new, kind) for kind in KINDS] == [{"ls", "cat"}, {"status"}]
        assert allowed(old, "--root-squash") == set() and allowed(old, "--monitor") <= {"status"}
        print("  old clients gain nothing by the new kinds of key", flush=True)

        mixed.change(old, *new.chunkservers)
        expect(new.shoal("key", "client", "early", "--root-squash"), "is too old for --root-squash")
        read = [str(new.programs / "shoal"), "cat", "shoal:/file", config, f"--key={folder}/--root-squash"]
        # Old chunkservers refuse the key, so the reader waits until it is killed.
        with subprocess.Popen(read, stdout=subprocess.PIPE) as reader:
            await_that("all refuse", lambda: all("upgrade this server" in new.log(one) for one in new.chunkservers))
            reader.kill()
            assert reader.communicate()[0] == b""
        mixed.change(old, "metaserver")
        assert [allowed(version, kind) for version in mixed.versions for kind in KINDS] == 4 * [set()]
        mixed.expect_file(old, "file")
        print("  old servers refuse them", flush=True)
