"""A directory's number of copies and its storage policy must apply to files that are moved, linked or copied into it.
"""

from back_site import Mounted
from support.cluster_site import MIB, content, write
from support.wait import await_that

ARRIVALS = {
    "rename": "mv from/file to/file",
    "tree": "mkdir from/tree; mv from/file from/tree; mv from/tree to; ln -s tree/file to/file",
    "large": "truncate -s 1G from/file; mv from/file to/file",
    "twice": "mkdir -p from/a/b; mv from/file from/a/b; mv from/a to; mv to/a/b/file to/file",
    "link": "ln from/file to/file; rm from/file",
    "undelete": "shoal trash on from; rm from/file; shoal undelete from/file --to to/file",
    "clone": "shoal clone from/file to/file; rm from/file",
    "copy": "shoal cp -a {far}/from/file {far}/to/file; rm from/file",
    "quota": "shoal quota set to --files 9; mkdir from/tree; mv from/file from/tree; shoal mv {far}/from/tree {far}/to/"
    "; ln -s tree/file to/file",
}


class Settings(Mounted):
    chunkservers = 4

    def await_copies(self, path: str, copies: int) -> None:
        real = (self.here / path).resolve()
        await_that(f"{path} has {copies} copies", lambda: len(self.site.chunks(real)[0]["replicas"]) == copies)

    def arrive(self, setting: str) -> None:
        for way, command in ARRIVALS.items():
            self.sh(f"mkdir -p {way}/from {way}/to; cd {way}; shoal {setting}")
            write(self.here / way / "from/file", content(2 * MIB))
            self.sh(f"cd {way}; " + command.format(far=f"shoal:/{self.here.name}/{way}"))

    def test_fewer_copies(self) -> None:
        self.arrive("replicas set 2 to")
        for way in ARRIVALS:
            self.await_copies(f"{way}/to/file", 2)

    def test_more_copies(self) -> None:
        self.arrive("replicas set 1 from")
        for way in ARRIVALS:
            self.await_copies(f"{way}/to/file", 3)

    def test_a_code(self) -> None:
        self.arrive("policy set to --code 2+2 --after 1d")
        for way in ARRIVALS:
            self.site.apply(self.here / way / "to")
            self.assertEqual(self.site.shapes((self.here / way / "to/file").resolve())[0], "2+2", way)

    def test_a_number_that_equals_the_roots(self) -> None:
        self.sh("mkdir to tree; shoal replicas set 3 to; mv tree to; shoal replicas set 2 shoal:/")
        self.addCleanup(self.sh, "shoal replicas set 3 shoal:/")
        self.sh("echo > to/tree/file")
        self.await_copies("to/tree/file", 3)

    def test_a_mirror_follows_its_target(self) -> None:
        self.sh("mkdir from to; shoal replicas set 4 from; shoal replicas set 2 to")
        self.sh("echo > from/file; shoal mirror from to")
        self.await_copies("to/file", 2)

    def test_a_mirror_mends_a_coded_file(self) -> None:
        self.sh("mkdir from to; shoal policy set to --code 2+2")
        write(self.here / "from/file", content(2 * MIB))
        self.sh("shoal mirror from to")
        self.site.apply(self.here / "to")
        for part in list(self.site.parts(self.here / "to/file"))[:3]:
            self.site.damage(self.here / "to/file", part)
        read = f"shoal cat shoal:/{self.here.name}/to/file | cmp - from/file"
        self.assertNotEqual(self.attempt(read).returncode, 0)

        def is_reported() -> bool:
            parts = self.site.chunks(self.here / "to/file")[0]["parts"]
            return [part["state"] for part in parts].count("live") < 2

        await_that("the chunkservers have reported the damage", is_reported)
        self.sh("shoal mirror from to --keep 0; " + read)

    def test_a_link_gains_copies(self) -> None:
        self.sh("mkdir to; shoal replicas set 4 to; echo > file; ln file to/file")
        self.await_copies("file", 4)

    def test_a_directory_without_a_code(self) -> None:
        self.sh("mkdir coded none between; shoal policy set coded --code 2+2; shoal policy set none --code none")
        for name in ("cloned", "moved"):
            write(self.here / "coded" / name, content(2 * MIB))
        self.site.apply(self.here / "coded")
        self.sh("shoal clone coded/cloned none/cloned; rm coded/cloned; mv coded/moved between; mv between/moved none")

        def has_copies() -> bool:
            self.site.apply(self.here / "none")
            return all(self.site.shapes(self.here / "none" / name) == [""] for name in ("cloned", "moved"))

        await_that("both have copies again", has_copies)

    def test_a_file_keeps_a_number_of_its_own(self) -> None:
        self.sh("mkdir to; shoal replicas set 2 to; echo | tee own plain; shoal replicas set 4 own --wait; mv own plain to")
        self.await_copies("to/plain", 2)
        self.await_copies("to/own", 4)

    def test_what_returns_follows_a_later_setting(self) -> None:
        self.sh("echo | tee restored undeleted; shoal snapshot create . s; shoal trash on .; rm restored undeleted")
        self.sh("shoal replicas set 4 . --recursive --wait; shoal undelete undeleted; shoal restore restored --from s")
        for name in ("restored", "undeleted"):
            self.await_copies(name, 4)

    def test_fewer_copies_once_the_older_snapshots_are_gone(self) -> None:
        self.sh("echo > shared; shoal snapshot create . older; echo > later")
        self.assertIn("1 shared chunk", self.sh("shoal replicas set 2 . --recursive --wait"))
        self.sh("shoal snapshot create . newer; mkdir to; shoal replicas set 1 to; echo > probe; mv probe to")
        # Copies are adjusted in the background. Wait until that has reached this newer file, or the next check could
        # pass merely by being too early.
        self.await_copies("to/probe", 1)
        self.await_copies("shared", 3)
        self.sh("shoal snapshot delete . older")
        self.await_copies("shared", 2)
        self.site.await_sound()
