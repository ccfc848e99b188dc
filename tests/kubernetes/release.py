"""Helpers that install and upgrade Shoal's Helm release, inspect its pods, and replace their disks or kill them."""

import contextlib
import json
import os
import signal
from collections.abc import Callable
from pathlib import Path

from kube import WORK, Object, create, get, is_ready, kubectl, run
from support.wait import await_that

CSI = Path(__file__).resolve().parents[2] / "client/csi"
PODS = {"metaserver": 3, "chunkserver": 3, "controller": 1, "node": 1, "mounts": 1}


def until(what: str, condition: Callable[[], object]) -> None:
    await_that(what, condition, 600)


def options(tag: int) -> list[str]:
    values = f"image=localhost/shoal:{tag},cluster.enabled=true,cluster.spread=false"
    backups = "cluster.metaserver.backupClaim=backups,cluster.metaserver.settings.backup-every=10s"
    return ["shoal", str(CSI / "chart"), "-n", "shoal", "--set", values, "--set", backups]


def helm(verb: str, tag: int) -> None:
    run("helm", verb, *options(tag), "--wait", "--timeout", "15m")
    await_whole()


def pods(component: str) -> list[Object]:
    return list(get(f"/api/v1/namespaces/shoal/pods?labelSelector=app.kubernetes.io/component={component}")["items"])


def await_whole() -> None:
    until("all pods are ready", lambda: all(list(map(is_ready, pods(kind))) == [True] * n for kind, n in PODS.items()))


def shoal(*words: str, pod: str = "shoal-chunkserver-0") -> str:
    return kubectl("-n", "shoal", "exec", pod, "--", "shoal", *words)


def as_driver(*words: str) -> str:
    return shoal(*words, pod="ds/shoal-node")


def identity() -> list[object]:
    """Returns the cluster's id and its two keys, which must stay the same across upgrades and failures."""
    keys = [get(f"/api/v1/namespaces/shoal/secrets/shoal-{name}-key")["data"] for name in ("cluster", "driver")]
    status = kubectl("-n", "shoal", "exec", "shoal-chunkserver-0", "--", "sh", "-c", "shoal status --json; true")
    return [json.loads(status)["cluster"], keys]


def add_disks(count: int) -> None:
    """Creates `count` local PersistentVolumes. Each has only lost+found, like a freshly formatted disk."""
    here = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
    for _ in range(count):
        disk = WORK / f"disk-{len(list(WORK.glob('disk-*')))}"
        (disk / "lost+found").mkdir(0o700, parents=True)
        spec = {
            "capacity": {"storage": "100Gi"},
            "accessModes": ["ReadWriteOnce"],
            "local": {"path": str(disk)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [here]}},
        }
        create("PersistentVolume", disk.name, spec=spec)


def replace_disks(*names: str) -> None:
    add_disks(len(names))
    kubectl("-n", "shoal", "delete", "pvc", *(f"data-{name}" for name in names), "--wait=false")
    kubectl("-n", "shoal", "delete", "pod", *names)


def kill_container(component: str) -> None:
    """Kills all processes of the component's container at once, as the OOM killer may, and waits for its restart."""

    def status() -> Object:
        return dict(pods(component)[0]["status"]["containerStatuses"][0])

    before = status()
    task = Path("/run/containerd/io.containerd.runtime.v2.task/k8s.io") / before["containerID"].rpartition("/")[2]
    namespace = os.readlink(f"/proc/{(task / 'init.pid').read_text()}/ns/mnt")
    for how in (signal.SIGSTOP, signal.SIGKILL):
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if os.readlink(process / "ns/mnt") == namespace:
                    os.kill(int(process.name), how)
    until(f"{component} is restarted", lambda: status()["restartCount"] > before["restartCount"])
