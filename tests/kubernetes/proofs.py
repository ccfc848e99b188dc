"""Tests Shoal's Helm chart step by step, from installation to reinstallation. Runs under node.sh: proofs.py [STEP...]
"""

import json
import sys
import time
from pathlib import Path

from kube import WORK, create, get, is_ready, kubectl, run, shell
from release import (
    CSI, PODS, add_disks, as_driver, await_whole, helm, identity, kill_container, options, pods, replace_disks, shoal,
    until,
)
from workload import delete, expect, expect_writing, lines_written, pod, start, start_pod, volume_of

SNAPSHOTS = "snapshot.storage.k8s.io"
METASERVERS = [f"shoal-metaserver-{n}" for n in range(3)]


def await_unready(kind: str) -> None:
    def keeps_failing(name: str) -> bool:
        uid = get(f"/api/v1/namespaces/shoal/pods/{name}").get("metadata", {}).get("uid")
        events = get(f"/api/v1/namespaces/shoal/events?fieldSelector=involvedObject.uid={uid}")["items"]
        return any("statuscode: 503" in one["message"] and one["count"] >= 5 for one in events)

    until(f"both {kind}s keep failing /readyz", lambda: all(keeps_failing(f"shoal-{kind}-{n}") for n in (1, 2)))


def install() -> None:
    add_disks(7)
    create("Namespace", "shoal")
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    create("PersistentVolumeClaim", "backups", namespace="shoal", spec=claim)
    helm("install", 1)
    assert "any one may fail" in shoal("meta", "standby", "status")
    for component in PODS:
        restarts = [one["restartCount"] for each in pods(component) for one in each["status"]["containerStatuses"]]
        assert not any(restarts), f"{component} has crashed"


def examples() -> None:
    kubectl("apply", "-f", CSI / "examples/pod.yaml")
    until("the example runs", lambda: is_ready(pod("hello")) and "1.0G" in kubectl("logs", "hello"))
    as_driver("cp", "-r", "/etc/skel", "shoal:/datasets")
    kubectl("apply", "-f", CSI / "examples/static.yaml")
    start_pod("datasets")
    shell("datasets", "diff -r /etc/skel /data")


def quota_and_expansion() -> None:
    start("first", "16Mi")
    expect(shell("first", "seq 100000 >/data/kept; sync /data/kept; stat -c %u:%g /data/kept"), "1000:2000")
    fill = "dd if=/dev/urandom of=/data/fill bs=1M count=24 conv=fsync 2>&1"
    assert "Disk quota exceeded" in shell("first", f"! {fill}")
    kubectl("patch", "pvc", "first", "-p", '{"spec": {"resources": {"requests": {"storage": "64Mi"}}}}')
    kubectl("wait", "pvc/first", "--for=jsonpath={.status.capacity.storage}=64Mi", "--timeout=5m")
    until("df shows the new size", lambda: shell("first", "df -m --output=size /data").split()[1] == "64")
    shell("first", fill)


def snapshot_clone_and_restore() -> None:
    digest = "sha256sum /data/*"
    earlier = shell("first", digest)
    create("VolumeSnapshot", "first", f"{SNAPSHOTS}/v1", spec={"source": {"persistentVolumeClaimName": "first"}})
    kubectl("wait", "volumesnapshot/first", "--for=jsonpath={.status.readyToUse}=true", "--timeout=5m")
    later = shell("first", f"echo later >>/data/kept; {digest}")
    start("clone", "64Mi", {"kind": "PersistentVolumeClaim", "name": "first"})
    expect(shell("clone", f"{digest}; echo other >/data/kept"), later)
    expect(shell("first", digest), later)
    delete("first")
    start("restored", "64Mi", {"apiGroup": SNAPSHOTS, "kind": "VolumeSnapshot", "name": "first"})
    expect(shell("restored", digest), earlier)


def undelete() -> None:
    path = f"/volumes/{volume_of('clone')}"
    delete("clone")
    as_driver("undelete", f"shoal:{path}", "--since", "2h")
    example = (CSI / "examples/static.yaml").read_text().replace("volumeAttributes", "#")
    example = example.replace("volumeHandle: datasets", f"volumeHandle: volume:{path}").replace("datasets", "undeleted")
    run("kubectl", "create", "-f", "-", stdin=example)
    start_pod("undeleted")
    expect(shell("undeleted", "cat /data/kept"), "other")


def start_writer() -> None:
    create("ConfigMap", "nested", data={"word": "nested", "writer": Path(__file__).with_name("writer.sh").read_text()})
    mounts = [
        {"name": "data", "mountPath": "/data"},
        {"name": "data", "mountPath": "/part", "subPath": "part"},
        {"name": "nested", "mountPath": "/data/nested"},
    ]
    start("writer", "1Gi", command=["bash", "/data/nested/writer"], volumeMounts=mounts)
    expect_writing()


def upgrade() -> None:
    before = identity()
    annotate = "-n", "shoal", "annotate", "--overwrite", "--field-manager=helm", "daemonset/shoal-mounts"
    wire = get("/apis/apps/v1/namespaces/shoal/daemonsets/shoal-mounts")["metadata"]["annotations"]["shoal/wire-version"]
    kubectl(*annotate, "shoal/wire-version=1")
    assert "has wire version 1" in run("sh", "-c", '! "$@" 2>&1', "-", "helm", "upgrade", *options(2))
    kubectl(*annotate, f"shoal/wire-version={wire}")
    helm("upgrade", 2)
    expect({one["spec"]["containers"][0]["image"] for kind in PODS for one in pods(kind)}, {"localhost/shoal:2"})
    expect_writing()
    assert identity() == before


def delete_driver_pods() -> None:
    for component in ("node", "mounts"):
        kubectl("-n", "shoal", "delete", "pod", pods(component)[0]["metadata"]["name"])
        expect_writing()


def kill_driver_pods() -> None:
    for component in ("node", "mounts"):
        kill_container(component)
        expect_writing()


def outdated_dns() -> None:
    """Restarts two servers while DNS resolves each one's name to the other. They must be unready until DNS is right."""
    for kind in ("chunkserver", "metaserver"):
        names = [f"shoal-{kind}-1", f"shoal-{kind}-2"]
        shoal("meta", "switch-to", METASERVERS[0])
        (WORK / "swapped").write_text(" ".join(names))
        kubectl("-n", "shoal", "delete", "pod", *names)
        await_unready(kind)
        assert not any(map(is_ready, pods(kind)[1:]))
        (WORK / "swapped").unlink()
        expect_writing()


def empty_disk() -> None:
    before = identity()
    shoal("meta", "switch-to", METASERVERS[0])
    replace_disks(METASERVERS[0])
    expect_writing()
    expect(json.loads(shoal("meta", "switch-to", METASERVERS[0], "--json"))["primary"], METASERVERS[0])
    assert identity() == before


def check_writer() -> None:
    shell("writer", "touch /tmp/stop")
    until("the writer ends", lambda: pod("writer")["status"]["phase"] != "Running")
    wanted = "".join(f"{n + 1}\n" for n in range(lines_written()))
    for file in ("lines", "part/lines"):
        expect(as_driver("cat", f"shoal:/volumes/{volume_of('writer')}/data/{file}"), wanted)


def deletion() -> None:
    kubectl("delete", "pod,pvc,volumesnapshot", "--all")
    retained = get("/api/v1/persistentvolumes/undeleted")["spec"]["csi"]["volumeHandle"].rpartition("/")[2]
    until("the volumes are gone", lambda: as_driver("ls", "shoal:/volumes").split() == [retained])
    until("nothing is mounted", lambda: ".shoal " not in Path("/proc/mounts").read_text())


def s3() -> None:
    """An object stored through one S3 gateway must be readable through the other, and after both were recreated."""
    def start_gateways() -> list[str]:
        run("helm", "upgrade", *options(2), "--set", "s3.enabled=true", "--wait", "--timeout", "5m")
        return [one["status"]["podIP"] for one in pods("s3")]

    def stop_gateways() -> None:
        helm("upgrade", 2)
        until("the gateways are gone", lambda: not pods("s3"))

    first, second = start_gateways()
    keys = json.loads(kubectl("-n", "shoal", "exec", "deploy/shoal-s3", "--", "shoal-s3", "user", "add", "ann", "--json"))
    curl = ["curl", "-sSf", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3",
            "--user", f"{keys['access_key']}:{keys['secret_key']}", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
    run(*curl, "-X", "PUT", f"http://{first}:7070/bucket")
    run(*curl, "-X", "PUT", "--data", "text", f"http://{first}:7070/bucket/key")
    expect(run(*curl, f"http://{second}:7070/bucket/key"), "text")
    stop_gateways()
    expect(run(*curl, f"http://{start_gateways()[0]}:7070/bucket/key"), "text")
    stop_gateways()


def reinstall_without_metadata() -> None:
    """Reinstalls from plain manifests, with three empty metaserver disks and without the ConfigMap shoal-founding.

    No metaserver may then create a new file system, and restoring the backup as the manual says must bring back the
    old.
    """
    before = identity()
    run("helm", "uninstall", "shoal", "-n", "shoal")
    until("all pods are gone", lambda: not any(map(pods, PODS)))
    kubectl("-n", "shoal", "delete", "pvc", *(f"data-{name}" for name in METASERVERS))
    kubectl("-n", "shoal", "delete", "configmap", "shoal-founding")
    add_disks(3)
    run("kubectl", "apply", "-f", "-", stdin=run("helm", "template", *options(2)))
    until("the pods run", lambda: [one["status"]["phase"] for one in pods("metaserver")] == ["Running"] * 3)
    until("the first waits", lambda: kubectl("-n", "shoal", "logs", METASERVERS[0]).count("a primary to join") > 3)
    shoal("meta", "restore", "/backup", "--to", "/var/lib/shoal/metaserver", pod=METASERVERS[0])
    await_whole()
    assert identity() == before


STEPS = [
    install, examples, quota_and_expansion, snapshot_clone_and_restore, undelete, start_writer, upgrade,
    delete_driver_pods, kill_driver_pods, empty_disk, outdated_dns, check_writer, deletion, s3, reinstall_without_metadata,
]

if __name__ == "__main__":
    by_name = {step.__name__: step for step in STEPS}
    for name in sys.argv[1:] or by_name:
        began = time.monotonic()
        try:
            by_name[name]()
        except AssertionError:
            print(kubectl("get", "pods,pvc", "-A"), kubectl("events", "-A", "--types=Warning"), sep="\n")
            raise
        print(f"{name}: passed in {time.monotonic() - began:.0f} s", flush=True)
    print("All steps passed.")
