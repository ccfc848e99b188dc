"""A cluster of three machines and a client, set up as docs/start/install.md says, for the programs in this folder."""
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
    """The page's blocks of code that begin with the comment "on MACHINES"."""
    found = re.findall(rf"^```\n# on {machines}\n(.+?)\n```$", (DOCS / page).read_text(), re.MULTILINE | re.DOTALL)
    assert found, f"docs/{page} has no commands for {machines}"
    return found


def commands(page: str, machines: str) -> list[str]:
    """These blocks, each as one command line."""
    return [block.replace("\n", "; ") for block in blocks(page, machines)]


def packages_of(folder: pathlib.Path) -> list[pathlib.Path]:
    """`folder` has the Debian packages, or is a build directory to make them of. Needs a Network."""
    if (folder / "CPackConfig.cmake").exists():
        subprocess.run(["cpack", "-G", "DEB", "--config", folder / "CPackConfig.cmake", "-B", SPACE / "packages",
                        "-D", "CPACK_DEBIAN_COMPRESSION_TYPE=gzip",
                        "-D", "CPACK_COMPONENTS_ALL=metaserver;chunkserver;client"],
                       check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        folder = SPACE / "packages"
        step("the packages are made")
    return list(folder.glob("*.deb"))


def set_up(folder: pathlib.Path) -> tuple[Network, list[Host], Host]:
    """Step by step, with packages_of(folder)."""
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
