"""Drives a headless Chromium through its DevTools pipe."""

import json
import os
import subprocess
import tempfile
from typing import Any, Self

from support.wait import await_that


class Browser:
    """One tab. Use it in a `with` block."""

    def __enter__(self) -> Self:
        self.profile = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
        flags = "--headless=new --no-sandbox --disable-gpu --disable-dev-shm-usage --no-first-run --remote-debugging-pipe"
        only_local = "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"
        # Chromium reads commands from descriptor 3, and answers on 4.
        command = ["sh", "-c", 'exec chromium "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1', "sh", *flags.split()]
        command += [only_local, f"--user-data-dir={self.profile.name}"]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        self.unread, self.calls, self.session = b"", 0, ""
        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        self.session = self.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        return self

    def __exit__(self, *_: object) -> None:
        self.process.communicate(timeout=60)  # Chromium ends when its pipe is closed
        self.profile.cleanup()

    def call(self, method: str, **parameters: object) -> Any:  # noqa: ANN401
        assert self.process.stdin
        assert self.process.stdout
        self.calls += 1
        message = {"id": self.calls, "method": method, "params": parameters}
        self.process.stdin.write(json.dumps(message | ({"sessionId": self.session} if self.session else {})).encode() + b"\0")
        while True:
            while b"\0" not in self.unread:
                more = os.read(self.process.stdout.fileno(), 1 << 20)
                assert more, "Chromium has ended"
                self.unread += more
            text, _, self.unread = self.unread.partition(b"\0")
            if (answer := json.loads(text)).get("id") == self.calls:
                assert "result" in answer, answer
                return answer["result"]

    def value(self, script: str) -> Any:  # noqa: ANN401
        answer = self.call("Runtime.evaluate", expression=script, returnByValue=True, awaitPromise=True)
        assert "exceptionDetails" not in answer, answer
        return answer["result"].get("value")

    def text(self, selector: str) -> str:
        return str(self.value(f"document.querySelector({json.dumps(selector)})?.innerText ?? ''"))

    def await_text(self, selector: str, part: str) -> None:
        await_that(f"{selector} shows {part}", lambda: part in self.text(selector))

    def resize(self, width: int) -> None:
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=800, deviceScaleFactor=1, mobile=False)

    def open(self, url: str, width: int = 1200) -> None:
        self.resize(width)
        self.call("Page.navigate", url=url)
        await_that("the page has loaded", lambda: self.text("#health") not in ("", "loading …"))
