#!/usr/bin/env bash
# tuspy 1.1.0 with store_url=True can never upload a file again once the server has removed its earlier upload. It
# keeps the URL even after a success, and the constructor of every later uploader raises on the 404 for that URL.
#
# Expected: a new upload. The tus protocol says that after 404 or 410 "the Client SHOULD start a new upload".
# Why it matters: servers expire uploads, and remove finished ones. The file then fails on every run, until somebody
# deletes its entry from the URL storage.
#
# Seen on 2026-12-27. Needs Python 3.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m venv python
python/bin/pip install --quiet tuspy==1.1.0 >&2
printf video >file

seen=$(timeout 120 python/bin/python - <<'PYTHON'
import http.server, threading
from tusclient.client import TusClient
from tusclient.exceptions import TusCommunicationError
from tusclient.storage.filestorage import FileStorage

requests = []

class Server(http.server.BaseHTTPRequestHandler):
    """Removes an upload as soon as it is complete."""
    def respond(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, headers = {"POST": (201, {"Location": "/files/1"}), "PATCH": (204, {"Upload-Offset": len(body)}),
                           "HEAD": (404, {})}[self.command]
        requests.append(self.command)
        self.send_response_only(status)
        for name, value in (headers | {"Tus-Resumable": "1.0.0"}).items():
            self.send_header(name, value)
        self.end_headers()
    do_POST = do_PATCH = do_HEAD = respond

server = http.server.HTTPServer(("127.0.0.1", 0), Server)
threading.Thread(target=server.serve_forever, daemon=True).start()
client = TusClient(f"http://127.0.0.1:{server.server_port}/files")
for run in range(3):
    try:
        client.uploader("file", store_url=True, url_storage=FileStorage("urls"), retries=3, retry_delay=0).upload()
        print("uploaded:", *requests)
    except TusCommunicationError as error:
        print(f"raised {error.status_code}:", *requests)
    requests.clear()
PYTHON
)
echo "$seen"
if [ "$seen" = $'uploaded: POST PATCH\nraised 404: HEAD\nraised 404: HEAD' ]; then
    echo "as found"
else
    echo "this has changed" >&2
    exit 1
fi
