"""Restore and mirror must create hard links in an order that quotas allow.

A file under a quota can get a link outside it, but a file outside can't get a link inside.
"""

from back_site import Mounted

LINKED = "echo text > {0}/quota/file; for name in a/link link z; do ln {0}/quota/file {0}/$name; done"


class Links(Mounted):
    def assert_linked(self, top: str) -> None:
        self.assertEqual(self.sh(f"stat -c %h {top}/{{quota/file,a/link,link,z}}").split(), ["4"] * 4)

    def test_restore(self) -> None:
        self.sh("mkdir -p tree/{a,quota}; shoal quota set tree/quota --files 9; " + LINKED.format("tree"))
        self.sh("shoal snapshot create tree s; find tree -type f -delete; shoal restore tree --from s")
        self.assert_linked("tree")

    def test_mirror(self) -> None:
        self.sh("mkdir -p from/{a,quota}; shoal mirror from to; shoal quota set to/quota --files 9")
        self.sh(LINKED.format("from") + "; shoal mirror from to")
        self.assert_linked("to")

    def test_the_mirror_says_how_to_make_a_link_that_a_quota_refuses(self) -> None:
        self.sh("mkdir -p from/{a,quota}; shoal mirror from to; shoal quota set to/quota --files 9")
        self.sh("echo > from/z; ln from/z from/link; ln from/z from/a/link; shoal mirror from to")
        self.sh("ln from/z from/quota/file")
        self.assertIn("remove the target's quota for one round", self.attempt("shoal mirror from to").stdout)
        self.sh("shoal quota remove to/quota; shoal mirror from to")
        self.sh("shoal quota set to/quota --files 9; shoal mirror from to")
        self.assert_linked("to")
