"""Helpers for the tests in this folder: sets up three servers and a client with the commands of
docs/start/install.md."""
import pathlib
import re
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


def packages_of(folder: pathlib.Path) -> list[pathlib.Path]:
    """Returns the Debian packages in `folder`, or builds them if it is a build directory. Create a Network first: it
    mounts the tmpfs to which they are written."""
    if (folder / "CPackConfig.cmake").exists():
        subprocess.run(["cpack", "-G", "DEB", "--config", folder / "CPackConfig.cmake", "-B", SPACE / "packages",
                        "-D", "CPACK_DEBIAN_COMPRESSION_TYPE=gzip",
                        "-D", "CPACK_COMPONENTS_ALL=metaserver;chunkserver;client"],
                       check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        folder = SPACE / "packages"
        step("the packages are made")
    return list(folder.glob("*.deb"))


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
