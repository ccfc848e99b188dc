"""Kills servers and cuts their power at fault points in the conversion and repair of erasure-coded chunks.

With SHOAL_LONG set, every fault point is tried. Otherwise SHOAL_SEED picks a sample.
"""

import random
import shutil
import unittest
from collections.abc import Callable

from kill_trial import CODE, CUT, REBUILD, RECODE, UNCODE, UNSHARE, WRITE, KillTrial, Point
from power import Power
from support.cluster_site import Site
from support.environment import LONG, SEED, long_only
from support.wait import await_that

CONVERSIONS = (CODE, RECODE, UNCODE, WRITE, CUT)
BUILDS = (CODE, RECODE, UNCODE, WRITE, UNSHARE, REBUILD)
POINTS = [
    Point("convert:intended", "metaserver", CONVERSIONS),
    Point("convert:frozen", "metaserver", (CODE,)),
    Point("convert:built", "metaserver", CONVERSIONS),
    Point("convert:committed", "metaserver", CONVERSIONS),
    Point("part:built", "metaserver", (REBUILD,)),
    Point("part:committed", "metaserver", (REBUILD,)),
    Point("build:begun", "chunkserver", BUILDS),
    Point("build:filled", "chunkserver", BUILDS),
    Point("build:published", "chunkserver", BUILDS),
]
SETTINGS = {"policy-every": "500ms", "grace": "10m"}


def strike(trial: KillTrial, sample: int, role: str = "") -> None:
    cases = [(point, way) for point in POINTS for way in point.ways if role in point.role]
    for point, way in cases if LONG else random.Random(f"{SEED} {sample}").sample(cases, sample):
        print(point.name, way, flush=True)
        trial.run(point, way)
    trial.finish()


def strike_moves(trial: KillTrial, role: str = "") -> None:
    name = trial.new_file(coded=True)
    points = [point for point in POINTS if REBUILD in point.ways and role in point.role]
    for point in points if LONG else [trial.chance.choice(points)]:
        print(point.name, "move", flush=True)
        trial.move(point, name)
    trial.finish()


def write_after_a_crash(trial: KillTrial, leave_out: str) -> None:
    site = trial.site
    struck = trial.strike(Point("convert:built", "metaserver", ()), CODE, "metaserver", leave_out)
    assert struck
    trial.check_forms()
    site.kill("chunkserver-1")  # with a server down, the coding can't be retried before the write below
    site.start("metaserver")
    struck[1].wait()
    trial.change(struck[0])
    trial.check_forms()
    site.start("chunkserver-1")
    site.await_well()


def write_during_coding(trial: KillTrial, leave_out: str) -> None:
    site, name = trial.site, trial.new_file(coded=False, mib=16)
    trial.arm("metaserver", "", leave_out)
    site.run("rebalance", "set", "--rate", "1MiB/s")
    trial.provoke(CODE, name, "").wait()
    await_that("parts are being built", lambda: site.left_over(*(f"shoal:/{name}" for name in trial.files)))
    trial.change(name)
    assert site.metric("metaserver", "shoal_metaserver_codings_total") == 0, "the writer has waited for the coding"
    site.run("rebalance", "set", "--rate", "64MiB/s")


def lose_a_target(trial: KillTrial, leave_out: str) -> None:
    trial.arm("metaserver", "", leave_out)
    trial.run(Point("build:filled", "chunkserver", ()), CODE)


# Each entry has a safeguard that a test can switch off, a scenario that needs it, and the assertion message with which
# that scenario must fail without it.
RULES: list[tuple[str, Callable[[KillTrial, str], None], str]] = [
    ("convert:cancel", write_during_coding, "the writer has waited"),
    ("convert:intent", write_after_a_crash, "a version has two forms"),
    ("convert:all-parts", lose_a_target, "safety has dipped"),
]


class Kills(unittest.TestCase):
    def test_kills(self) -> None:
        with Site(settings=SETTINGS) as site:
            trial = KillTrial(site)
            for _, scene, _ in RULES:
                scene(trial, "")
            strike(trial, 2)

    def test_power_cuts(self) -> None:
        with Site(settings=SETTINGS) as site:
            strike(KillTrial(site, Power(site)), 1)

    def test_power_cuts_during_moves(self) -> None:
        with Site(7, settings=SETTINGS) as site:
            strike_moves(KillTrial(site, Power(site)))

    @long_only
    def test_kills_during_moves(self) -> None:
        with Site(7, settings=SETTINGS) as site:
            strike_moves(KillTrial(site))

    @long_only
    @unittest.skipUnless(shutil.which("etcd"), "needs the package etcd-server")
    def test_standbys_take_over_moves(self) -> None:
        with Site(7, 3, settings=SETTINGS) as site:
            strike_moves(KillTrial(site), "metaserver")

    @long_only
    @unittest.skipUnless(shutil.which("etcd"), "needs the package etcd-server")
    def test_standbys_take_over(self) -> None:
        with Site(metaservers=3, settings=SETTINGS) as site:
            strike(KillTrial(site), 0, "metaserver")

    @long_only
    def test_each_rule_is_needed(self) -> None:
        for rule, scene, failure in RULES:
            with self.subTest(rule), Site(settings=SETTINGS) as site:
                self.assertRaisesRegex(AssertionError, failure, scene, KillTrial(site), rule)
