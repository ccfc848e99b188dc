"""Tests in a real browser that the web page says who causes the load or a problem, and what to do."""

import os
import re
from collections.abc import Iterator

import pytest

from support.browser import Browser
from support.cluster_site import MIB, Site
from support.user_site import UserSite, home
from support.users import ANN
from support.wait import await_that

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
REWRITE = "fd = opened('{}', os.O_TRUNC); os.write(fd, bytes(1 << 20)); os.fsync(fd); os.close(fd)"


@pytest.fixture(scope="module")  # type: ignore[untyped-decorator]
def browser() -> Iterator[Browser]:
    with Browser() as made:
        yield made


@pytest.fixture(scope="module")  # type: ignore[untyped-decorator]
def site() -> Iterator[UserSite]:
    with UserSite(key="cluster") as made:
        yield made


def url_of(site: Site, server: str = "metaserver") -> str:
    return f"http://{site.setting(server, 'http')}/"


def test_odd_names_stay_in_their_place_on_a_phone_and_on_a_desktop(site: UserSite, browser: Browser) -> None:
    mount = site.new_mount()
    for name in "n" * 250, "a\u202eb", os.fsdecode(b"caf\xe9"):
        (mount / name).mkdir()
        site.run("quota", "set", mount / name, "--files", "10")
    browser.open(url_of(site), width=390)
    for shown in "/a<U+202E>b", "/caf\\xe9", "of 10 files":
        browser.await_text("#areas", shown)
    assert browser.value("document.documentElement.scrollWidth") <= 390
    browser.resize(1200)
    assert browser.value("document.querySelector('#areas td:last-child').getBoundingClientRect().right") <= 1200


def test_a_refresh_keeps_the_selection_and_moves_the_chart_under_the_pointer(site: UserSite, browser: Browser) -> None:
    browser.open(url_of(site))
    browser.value("getSelection().selectAllChildren(document.querySelector('#disks th[scope=row]'))")
    selected = browser.value("getSelection().toString()")
    box = browser.value("document.querySelector('#charts svg').getBoundingClientRect().toJSON()")
    browser.call("Input.dispatchMouseEvent", type="mouseMoved", x=box["right"] - 5, y=box["top"] + 20)
    line = "document.querySelector('#charts path').getAttribute('d')"
    before = browser.value(line)
    await_that("the chart moves", lambda: browser.value(line) != before)
    assert browser.value("document.querySelectorAll('#charts .cursor').length") == 1
    assert selected
    assert browser.value("getSelection().toString()") == selected


def test_a_lone_sample_of_a_month_gets_a_dot(site: UserSite, browser: Browser) -> None:
    browser.open(url_of(site))
    sample = "{at: i * 1800e3, window_seconds: 1800, transfer_mean_seconds: i === 700 ? 2 : 0}"
    draw = f"draw($('#charts').lastChild, CHARTS.at(-1), Array.from({{length: 1488}}, (_, i) => ({sample})))"
    assert browser.value(f"{draw}; $('#charts > :last-child .dots').getAttribute('d')").count("M") == 1


@pytest.mark.parametrize(  # type: ignore[untyped-decorator]
    "work", [REWRITE.format("state"), REWRITE.format("new") + "; os.rename('new', 'state')"], ids=["O_TRUNC", "rename"]
)
def test_a_rewritten_file_counts_for_its_user(site: UserSite, browser: Browser, work: str) -> None:
    program = site.program(home(site.new_mount()))
    await_that("earlier writes are over", lambda: not site.ask("top", "--once")["all"]["written_bytes_per_second"])

    def is_counted() -> bool:
        for _ in range(3):
            program.do(work)
        program.do("os.unlink('state')")
        top = site.ask("top", "--once")
        own = sum(one["written_bytes_per_second"] for one in top["users"] if one["id"] == ANN)
        return bool(own > top["all"]["written_bytes_per_second"] / 2 > 0)

    await_that("the user has the load", is_counted)
    browser.open(url_of(site))
    browser.await_text("#directories", "/home/ann")


def test_a_mount_that_only_reads_has_its_load(site: UserSite) -> None:
    mount = site.new_mount("-o", "noatime")
    (mount / "large").write_bytes(os.urandom(MIB))
    program = site.program(mount)
    program.do("fd = os.open('large', os.O_RDONLY | os.O_DIRECT); page = mmap.mmap(-1, 4096)")

    def is_named() -> bool:
        program.do("os.preadv(fd, [page], 40960)")
        mine = [one["activity"] for one in site.ask("status")["clients"] if one["name"] == f"mount:{mount}"]
        return bool(mine[0]["read_bytes_per_second"] > 0 and mine[0]["operations_per_second"] == 0)

    await_that("a time without requests shows the mount's reads", is_named)


def test_a_frozen_mount_is_named_with_its_file(site: UserSite, browser: Browser) -> None:
    frozen, other = site.new_mount(), site.program(home(site.new_mount()))
    site.program(home(frozen)).do("held = opened('history'); os.write(held, b'one')")
    browser.open(url_of(site))
    with site.frozen(frozen.name):
        other.begin("os.write(opened('history', os.O_APPEND), b'two')")
        browser.await_text("#troubles", "CLIENT_STALLS")
        said = browser.text("#troubles")
        assert re.search(rf"mount:{frozen} on \S+ has kept others waiting for /home/ann/history for \d+ s", said), said
        site.run("evict", "--no-wait", re.findall(r"shoal evict (\w+)", said)[0])
        assert other.answer() == "ok"
    browser.await_text("#health", "All is well")


def test_a_dead_server_is_one_problem_and_a_dead_metaserver_shows_everywhere(browser: Browser) -> None:
    with Site(chunkservers=3) as site:
        site.put("shoal:/file", b"data")
        browser.open(url_of(site))
        site.kill("chunkserver-2")
        browser.await_text("#troubles", "(CHUNKS_SHORT)")
        browser.await_text("#work", "no other chunkserver can take what is missing")
        assert "1 problem" in browser.text("#health")
        assert "next: " in browser.text("#troubles")
        assert re.search(r"chunkserver-2:\S+\s+server down", browser.text("#disks"))
        site.kill("metaserver")
        await_that("the title tells", lambda: "No answer" in browser.value("document.title"))
        assert browser.value("scrollTo(0, 1e6); scrollY > 0 && $('#health').getBoundingClientRect().top >= 0")


def test_a_standby_names_the_primary(browser: Browser) -> None:
    with Site(metaservers=3) as site:
        await_that("the standbys are in sync", site.is_in_sync)
        verdicts = []
        for server in site.metaservers:
            browser.open(url_of(site, server))
            verdicts.append(browser.text("#health"))
        assert sum("is a standby; the primary is" in one for one in verdicts) == 2, verdicts
