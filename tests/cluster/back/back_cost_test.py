"""The cost of diff, undo, undelete and restore must grow linearly with the number of files.

These tests count the metaserver's work, since times vary. `tools/bench trees` measures the times.
"""

from back_site import Mounted, now

WORK = ("calls", "cache_hits", "cache_misses")


class Cost(Mounted):
    def cost(self, script: str) -> float:
        """Runs the script, and returns the number of metaserver requests plus the number of records that they read."""

        def so_far() -> float:
            return sum(self.site.metric("metaserver", f"shoal_metaserver_{name}_total") for name in WORK)

        self.sh("shoal sync .")
        before = so_far()
        self.sh(script)
        return so_far() - before

    def costs(self, files: int) -> dict[str, float]:
        top = f"d{files}"
        self.sh(f"mkdir -p {top}/tree; shoal trash on {top}; cd {top}/tree; touch $(seq {files}); shoal snapshot create .. s")
        since = now()
        self.sh(f"chmod 600 {top}/tree/*")
        costs = {
            "diff": self.cost(f"shoal snapshot diff {top} s"),
            "undo": self.cost(f"shoal undo {top} --user 0 --since {since}"),
        }
        for way, words in (("undelete", ""), ("restore", "--from s")):
            self.sh(f"rm -r {top}/tree")
            costs[way] = self.cost(f"shoal {way} {top}/tree {words}")
        return costs

    def test_ten_times_the_files(self) -> None:
        few, many = self.costs(50), self.costs(500)
        for way in few:
            self.assertLess(many[way], 13 * few[way], way)

    def test_a_diff_beside_snapshots_of_other_directories(self) -> None:
        self.sh("mkdir d other; touch d/{1..50}; shoal snapshot create d s; chmod 600 d/*")
        alone = self.cost("shoal snapshot diff d s")
        self.sh("for name in {1..100}; do shoal snapshot create other $name; done")
        self.assertLess(self.cost("shoal snapshot diff d s"), 1.5 * alone)
