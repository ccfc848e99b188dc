"""A cluster of three machines and a client, set up with the commands of the README, for the programs in this folder."""
import pathlib
import re
import subprocess
import time

from hosts import SPACE, Host, Network, await_that

BEGIN = time.monotonic()
README = pathlib.Path(__file__).resolve().parents[3] / "README.md"


def step(what: str) -> None:
    print(f"== {time.monotonic() - BEGIN:5.1f} s: {what}", flush=True)


def commands() -> dict[str, str]:
    """Of the README, by the machines on which they are typed."""
    found = dict(re.findall(r"^(m1|m2, m3|any)# +(\S.*)$", README.read_text(), re.MULTILINE))
    assert len(found) == 3, f"README.md has commands for {list(found)} only"
    return found


def set_up(packages: pathlib.Path) -> tuple[Network, list[Host], Host]:
    """`packages`: the folder with the Debian packages, or a build directory to make them of."""
    network = Network()
    if (packages / "CPackConfig.cmake").exists():
        made = SPACE / "packages"
        subprocess.run(["cpack", "-G", "DEB", "--config", packages / "CPackConfig.cmake", "-B", made,
                        "-D", "CPACK_DEBIAN_COMPRESSION_TYPE=gzip",
                        "-D", "CPACK_COMPONENTS_ALL=metaserver;chunkserver;client"],
                       check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        packages = made
        step("the packages are made")
    servers = [network.add(f"m{n}", f"10.0.0.{n}") for n in (1, 2, 3)]
    client = network.add("laptop", "10.0.0.4")
    for host in (*servers, client):
        for package in packages.glob("*.deb"):
            (host.root / "root" / package.name).write_bytes(package.read_bytes())
    typed = commands()
    step("the metaserver's machine")
    print(servers[0].run(typed["m1"]))
    step("the others")
    running = [(host, host.start(typed["m2, m3"])) for host in servers[1:]]
    for host, process in [*running, (client, client.start(typed["any"]))]:
        output = process.communicate(timeout=100)[0]
        assert process.returncode == 0, f"{host.name}: {output}"
    return network, servers, client


def await_well(client: Host, seconds: float = 30) -> None:
    try:
        await_that("all is well", lambda: client.succeeds("shoal status"), seconds)
    except AssertionError as late:
        raise AssertionError(f"{late}\n{client.run('shoal health; shoal servers; true')}") from None
