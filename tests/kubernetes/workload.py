"""Helpers for the application pods and PersistentVolumeClaims that use Shoal volumes in the tests."""

from kube import Object, create, get, is_ready, kubectl, shell
from release import await_whole, until


def pod(name: str) -> Object:
    return get(f"/api/v1/namespaces/default/pods/{name}")


def start(name: str, size: str, source: Object | None = None, **container: object) -> None:
    claim = {"storageClassName": "shoal", "accessModes": ["ReadWriteMany"], "dataSource": source}
    create("PersistentVolumeClaim", name, spec={**claim, "resources": {"requests": {"storage": size}}})
    start_pod(name, **container)


def start_pod(name: str, **container: object) -> None:
    """Starts an unprivileged pod that has the claim of the same name at /data, and waits until it is ready."""
    mounts = [{"name": "data", "mountPath": "/data"}]
    spec = {
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 1,
        "securityContext": {"runAsUser": 1000, "runAsGroup": 1000, "fsGroup": 2000},
        "containers": [{"name": name, "image": "localhost/pause:1", "volumeMounts": mounts, **container}],
        "volumes": [
            {"name": "data", "persistentVolumeClaim": {"claimName": name}},
            {"name": "nested", "configMap": {"name": "nested"}},
        ],
    }
    create("Pod", name, spec=spec)
    until(f"pod {name} runs", lambda: is_ready(pod(name)))


def volume_of(claim: str) -> str:
    return str(get(f"/api/v1/namespaces/default/persistentvolumeclaims/{claim}")["spec"]["volumeName"])


def delete(name: str) -> None:
    volume = volume_of(name)
    kubectl("delete", "pod,pvc", name)
    until(f"the volume of {name} is deleted", lambda: not get(f"/api/v1/persistentvolumes/{volume}"))


def expect(found: object, wanted: object) -> None:
    assert found == wanted, f"{found!r} instead of {wanted!r}"


def lines_written() -> int:
    last = kubectl("logs", "writer", "--tail=3")
    assert pod("writer")["status"]["phase"] != "Failed", f"the writer has failed: {last}"
    return int(last.split()[-1]) if last else 0


def expect_writing() -> None:
    await_whole()
    before = lines_written()
    until("the writer goes on", lambda: lines_written() > before + 10)
    expect(shell("writer", "flock -n -E 9 /data/lines true || echo $?"), "9")
