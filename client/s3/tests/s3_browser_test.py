"""Uploads from a web page in a real browser."""

import http.server
import json
import queue
import subprocess
import threading
import urllib.parse
from pathlib import Path

from s3_site import Bucket

PAGE = """<!doctype html><meta charset="utf-8"><form method="post" enctype="multipart/form-data"></form><script>
const {post, link} = SETTINGS, form = document.forms[0], seen = [];
const bytes = Uint8Array.from({length: 256000}, (_, i) => i);

function add(properties) {
  return form.appendChild(Object.assign(document.createElement("input"), properties));
}

async function send(file, key = post.fields.key) {
  const body = new FormData();
  for (const [name, value] of Object.entries({...post.fields, key})) body.append(name, value);
  body.append("success_action_status", "201");
  body.append("success_action_redirect", "");
  body.append("file", file);
  body.append("comment", "after the file");
  seen.push((await fetch(post.url, {method: "POST", body})).status);
}

async function run() {
  await send(new File([bytes], 'fetched "ü".bin'));
  await send(new File([], "empty"));
  await send(new File([bytes], "refused"), "elsewhere");
  const put = await fetch(link, {method: "PUT", body: new Blob([bytes])});
  seen.push(put.status, put.headers.has("ETag"));
}

run().catch(error => seen.push(String(error))).then(() => {
  const more = {success_action_status: "", success_action_redirect: `${origin}/done?seen=${seen}`};
  for (const [name, value] of Object.entries({...post.fields, ...more})) add({type: "hidden", name, value});
  const chosen = new DataTransfer();
  chosen.items.add(new File([bytes], "猫 1+1.bin"));
  add({type: "file", name: "file"}).files = chosen.files;
  form.action = post.url;
  add({type: "submit", name: "button", value: "Upload"}).click();
});
</script>"""


def test_a_browser_uploads_by_form_and_by_fetch(bucket: Bucket, tmp_path: Path) -> None:
    rule = {"AllowedOrigins": ["*"], "AllowedMethods": ["POST", "PUT"], "AllowedHeaders": ["*"]}
    bucket.put_bucket_cors(CORSConfiguration={"CORSRules": [rule]})
    free = [["starts-with", f"$success_action_{name}", ""] for name in ("status", "redirect")]
    settings = {
        "post": bucket.generate_presigned_post(Key="up/${filename}", Conditions=free),
        "link": bucket.s3.generate_presigned_url("put_object", {"Bucket": bucket.name, "Key": "put"}),
    }
    ends: queue.Queue[str] = queue.Queue()

    class Pages(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200 if self.path == "/" else 204)
            self.send_header("Content-Type", "text/html")
            self.end_headers()
            if self.path == "/":
                self.wfile.write(PAGE.replace("SETTINGS", json.dumps(settings)).encode())
            elif self.path.startswith("/done?"):
                ends.put(self.path.removeprefix("/done?"))

    flags = ["--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run"]
    flags += [f"--user-data-dir={tmp_path}", "--no-proxy-server"]
    flags += ["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]  # the browser can reach only loopback
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Pages) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        with subprocess.Popen(["chromium", *flags, f"http://127.0.0.1:{server.server_port}/"]) as browser:
            try:
                end = dict(urllib.parse.parse_qsl(ends.get(timeout=300)))
            finally:
                browser.terminate()
                server.shutdown()
    assert (end["seen"], end["key"]) == ("201,201,403,200,true", "up/猫 1+1.bin")
    data = bytes(range(256)) * 1000
    stored = {key: bucket.get(key) for key in bucket.keys()}
    assert stored == {"put": data, "up/empty": b"", "up/fetched %22ü%22.bin": data, "up/猫 1+1.bin": data}
