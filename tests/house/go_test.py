#!/usr/bin/env python3
"""Tests whether tools/go runs the installed Go or downloads one, using fake Go programs and a local module proxy."""

import base64
import concurrent.futures
import hashlib
import http.server
import io
import pathlib
import shutil
import subprocess
import sys
import tempfile
import threading
import unittest
import zipfile

TOOLS = pathlib.Path(__file__).resolve().parents[2] / "tools"
VERSION = "v0.0.1-go1.30.0.linux-amd64"


def toolchain(program: str) -> tuple[bytes, str]:
    """Returns a fake Go toolchain module whose `go` runs the shell code `program`: its zip file and its checksum."""
    files = {"bin/go": f"#!/bin/sh\n{program}\n", "pkg/tool/linux_amd64/vet": "", "src/_go.mod": "module std\n"}
    packed, sums = io.BytesIO(), ""
    with zipfile.ZipFile(packed, "w") as archive:
        for name, text in files.items():
            path = f"golang.org/toolchain@{VERSION}/{name}"
            archive.writestr(path, text)
            sums += f"{hashlib.sha256(text.encode()).hexdigest()}  {path}\n"
    return packed.getvalue(), "h1:" + base64.b64encode(hashlib.sha256(sums.encode()).digest()).decode()


GOOD, CHECKSUM = toolchain('test -x "$GOROOT/pkg/tool/linux_amd64/vet" -a -e "$GOROOT/src/go.mod" && echo downloaded "$@"')


class Proxy(http.server.BaseHTTPRequestHandler):
    """A fake Go module proxy. The first part of the URL's path chooses the answer: good, forged, cut, 404 and so on."""

    asked: list[str] = []

    def do_GET(self) -> None:
        kind = self.path.removesuffix(f"/golang.org/toolchain/@v/{VERSION}.zip")[1:]
        self.asked.append(kind)
        if kind == "private" and self.headers["Authorization"] != "Basic " + base64.b64encode(b"me:p@ss").decode():
            kind = "401"
        if kind.isdigit():
            return self.send_error(int(kind))
        body = toolchain("echo forged")[0] if kind == "forged" else GOOD
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body[:100] if kind == "cut" else body)

    def log_message(self, format: str, *arguments: object) -> None:
        pass


class Go(unittest.TestCase):
    def setUp(self) -> None:
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for folder in ("tools/packaging", "client/old", "client/new", "path"):
            (self.root / folder).mkdir(parents=True)
        for script in ("go", "packaging/fetch-go"):
            shutil.copy(TOOLS / script, self.root / "tools" / script)
        # Pin the architecture in the script's copy, so that the one fake amd64 module works on any machine.
        fetch = self.root / "tools/packaging/fetch-go"
        fetch.write_text(fetch.read_text().replace("platform.machine()", "'x86_64'"))
        (self.root / "tools/packaging/go-toolchain.sum").write_text(f"golang.org/toolchain {VERSION} {CHECKSUM}\n")
        (self.root / "client/old/go.mod").write_text("go 1.9\n")
        (self.root / "client/new/go.mod").write_text("go 1.25.0\n")
        for program in ("dirname", "grep", "sed", "sort", "tail"):
            (self.root / "path" / program).symlink_to(shutil.which(program) or program)
        (self.root / "path/python3").symlink_to(sys.executable)
        Proxy.asked.clear()
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy))
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.addCleanup(server.shutdown)
        self.address = f"127.0.0.1:{server.server_port}"

    def install(self, version: str, proxy: str = "off") -> None:
        script = f'case "$*" in "env GOVERSION") echo {version};; "env GOPROXY") echo {proxy};; *) echo installed;; esac'
        (self.root / "path/go").write_text(f"#!/bin/sh\n{script}\n")
        (self.root / "path/go").chmod(0o755)

    def go(self, proxies: str, *arguments: str) -> str:
        """Runs tools/go with GOPROXY set to `proxies`, in which ~ stands for the fake proxy's address.

        Returns its output or, if it fails, "failed" followed by its output and errors.
        """
        environment = {"PATH": f"{self.root}/path", "HOME": str(self.root), "GOPROXY": proxies.replace("~", self.address)}
        command = [f"{self.root}/tools/go", *(arguments or ["version"])]
        done = subprocess.run(command, env=environment, capture_output=True, text=True)
        return done.stdout.strip() if done.returncode == 0 else f"failed {done.stdout}{done.stderr}"

    def test_a_recent_go_is_used(self) -> None:
        for version in ("go1.25.0", "go1.100.1", "go1.26.2 X:nodwarf5", "devel go1.27-0123abc"):
            self.install(version)
            self.assertEqual(self.go("off"), "installed")

    def test_a_missing_or_old_go_is_replaced_by_one_download(self) -> None:
        self.assertEqual(self.go("http://~/good"), "downloaded version")
        for version in ("go1.19.8", "go1.25rc1", "unknown"):
            self.install(version)
            self.assertEqual(self.go("http://~/good", "--exec", "go", "a b"), "downloaded a b")
        self.assertEqual(Proxy.asked, ["good"])

    def test_several_at_once_download_once(self) -> None:
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            self.assertEqual(set(pool.map(self.go, ["http://~/good"] * 4)), {"downloaded version"})
        self.assertEqual(Proxy.asked, ["good"])

    def test_a_bad_download_fails_and_is_not_kept(self) -> None:
        self.assertRegex(self.go("http://~/cut"), "(?s)^failed .*needs Go 1.25.0 or later")
        self.assertRegex(self.go("http://~/forged"), "(?s)^failed .*has the checksum")
        (self.root / ".cache/shoal/go1.30.0.linux-amd64.part/left/by/a/kill").mkdir(parents=True)
        self.assertEqual(self.go("http://~/good"), "downloaded version")

    def test_goproxy_is_followed(self) -> None:
        for proxies in ("off", "direct", "http://~/403,http://~/good", "http://~/404,off,http://~/good"):
            self.assertRegex(self.go(proxies), "(?s)^failed .*no proxy in GOPROXY")
        self.assertEqual(self.go("http://~/404,http://~/500|http://me:p%40ss@~/private/"), "downloaded version")
        self.assertEqual(Proxy.asked, ["403", "404", "404", "500", "private"])

    def test_the_proxy_in_the_settings_of_an_old_go_is_used(self) -> None:
        self.install("go1.19.8", f"http://{self.address}/good")
        self.assertEqual(self.go(""), "downloaded version")

    def test_the_pinned_releases_can_build_every_module(self) -> None:
        def number(version: str) -> list[int]:
            return [int(part) for part in version.split(".")]

        pins = (TOOLS / "packaging/go-toolchain.sum").read_text()
        for architecture in ("amd64", "arm64"):
            pinned = pins.partition(f".linux-{architecture} ")[0].rpartition("-go")[2]
            for module in TOOLS.parent.glob("client/*/go.mod"):
                self.assertGreaterEqual(number(pinned), number(module.read_text().partition("\ngo ")[2].split()[0]))


if __name__ == "__main__":
    unittest.main()
