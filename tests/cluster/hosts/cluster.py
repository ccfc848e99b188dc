"""Helpers for the tests in this folder: sets up three servers and a client with the commands of
docs/start/install.md."""
import fcntl
import os
import pathlib
import re
import shutil
import subprocess
import time

from hosts import SPACE, Host, Network
from support.wait import await_that

BEGIN = time.monotonic()
DOCS = pathlib.Path(__file__).resolve().parents[3] / "docs"


def step(what: str) -> None:
    print(f"== {time.monotonic() - BEGIN:5.1f} s: {what}", flush=True)


def blocks(page: str, machines: str) -> list[str]:
    """Returns the code blocks of docs/`page` whose first line is the comment "# on `machines`", without that line."""
    found = re.findall(rf"^```\n# on {machines}\n(.+?)\n```$", (DOCS / page).read_text(), re.MULTILINE | re.DOTALL)
    assert found, f"docs/{page} has no commands for {machines}"
    return found


def commands(page: str, machines: str) -> list[str]:
    """Returns the code blocks of docs/`page` for `machines`, each joined into one shell command line."""
    return [block.replace("\n", "; ") for block in blocks(page, machines)]


def pack(build: pathlib.Path, to: pathlib.Path) -> None:
    subprocess.run(["cpack", "-G", "DEB", "--config", build / "CPackConfig.cmake", "-B", SPACE / "packages",
                    "-D", "CPACK_DEBIAN_COMPRESSION_TYPE=gzip",
                    "-D", "CPACK_COMPONENTS_ALL=metaserver;chunkserver;client"],
                   check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    shutil.rmtree(SPACE / "packages/_CPack_Packages")
    shutil.move(SPACE / "packages", to)
    step("the packages are made")


def packages_of(folder: pathlib.Path) -> list[pathlib.Path]:
    """Returns the Debian packages in `folder`, or builds them if it is a build directory. Create a Network first: it
    mounts the tmpfs on which they are built.

    Building takes half a minute, so the tests of one run of tools/test share the packages.
    """
    if not (folder / "CPackConfig.cmake").exists():
        return list(folder.glob("*.deb"))
    run = os.environ.get("SHOAL_BUILD_BEGAN") or str(time.time())
    (shared := folder / "Testing/packages").mkdir(parents=True, exist_ok=True)
    with open(shared / "run", "a+") as stamp:
        fcntl.flock(stamp, fcntl.LOCK_EX)
        if (shared / "run").read_text() != run:
            stamp.truncate(0)
            shutil.rmtree(shared / "made", ignore_errors=True)
            pack(folder, shared / "made")
            stamp.write(run)
        return list(shutil.copytree(shared / "made", SPACE / "packages", dirs_exist_ok=True).glob("*.deb"))


def set_up(folder: pathlib.Path) -> tuple[Network, list[Host], Host]:
    """Creates three servers and a client, and installs a cluster on them from the Debian packages or build directory
    `folder`. Returns the network, the servers and the client."""
    network = Network()
    packages = packages_of(folder)
    servers = [network.add(f"m{n}", f"10.0.0.{n}") for n in (1, 2, 3)]
    client = network.add("laptop", "10.0.0.4")
    for host in (*servers, client):
        for package in packages:
            (host.root / "root" / package.name).write_bytes(package.read_bytes())
    typed = {machines: commands("start/install.md", machines)[0] for machines in ("m1", "m2 and m3", "a client")}
    step("the metaserver's machine")
    print(servers[0].run(typed["m1"]))
    step("the others")
    running = [(host, host.start(typed["m2 and m3"])) for host in servers[1:]]
    for host, process in [*running, (client, client.start(typed["a client"]))]:
        output = process.communicate(timeout=100)[0]
        assert process.returncode == 0, f"{host.name}: {output}"
    return network, servers, client


def await_well(client: Host, seconds: float = 30) -> None:
    try:
        await_that("all is well", lambda: client.succeeds("shoal status"), seconds)
    except AssertionError as late:
        raise AssertionError(f"{late}\n{client.run('shoal health; shoal servers; true')}") from None
