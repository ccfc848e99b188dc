"""Helpers that call the Kubernetes cluster which node.sh has started, through kubectl or the API server."""

import http.client
import json
import os
import ssl
import subprocess
from pathlib import Path
from typing import Any

WORK = Path(os.environ["WORK"])
API = "10.96.0.1"
Object = dict[str, Any]


def run(*words: object, stdin: str = "") -> str:
    done = subprocess.run(list(map(str, words)), input=stdin, capture_output=True, text=True, timeout=1200)
    assert done.returncode == 0, f"{' '.join(done.args)}: exit {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout


def kubectl(*words: object) -> str:
    return run("kubectl", *words)


def create(kind: str, name: str, version: str = "v1", namespace: str = "default", **fields: object) -> None:
    manifest = {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}
    run("kubectl", "create", "-n", namespace, "--validate=strict", "-f", "-", stdin=json.dumps(manifest))


def get(path: str) -> Object:
    """Returns the API object at `path`, or {} if there is none. Much cheaper than kubectl, so use it for polling."""
    connection = http.client.HTTPSConnection(API, context=ssl.create_default_context(cafile=WORK / "api.crt"))
    token = (WORK / "tokens").read_text().partition(",")[0]
    try:
        connection.request("GET", path, headers={"Authorization": f"Bearer {token}"})
        answer = connection.getresponse()
        assert answer.status in (200, 404), answer.read()
        return dict(json.load(answer)) if answer.status == 200 else {}
    finally:
        connection.close()


def is_ready(pod: Object) -> bool:
    conditions = pod.get("status", {}).get("conditions", [])
    ready = any(one["type"] == "Ready" and one["status"] == "True" for one in conditions)
    return ready and "deletionTimestamp" not in pod["metadata"]


def shell(pod: str, script: str) -> str:
    return kubectl("exec", pod, "--", "bash", "-ec", script).strip()
