#!/usr/bin/env python3
"""Uses S3 servers of other projects as the bucket of a node.

    tests/clients/stores.py --yin PATH [SERVER | mistakes ...]

With each server: a video and its cover, one that is sent in parts, ranges, rejected and interrupted uploads, the sweep
of a file that no video names, and a restart of the server during an upload and while a video plays.

mistakes: each common misconfiguration must produce one line that says what to change, and the permissions in
docs/guides/buckets.md must be sufficient.

Needs micromamba, Go, and Java with Maven."""
import argparse
import concurrent.futures
import contextlib
import http.client
import json
import re
import shutil
import signal
import subprocess
import time
import urllib.error
import urllib.request

from cluster import CLIP, OPENER, ROOT, TIMEOUT_S, Cluster, free_port, large_clip, publish, register, until, work_folder
from s3_servers import Garage, Minio, Rclone, S3Proxy, Versity

SERVERS = {server.name: server for server in [Garage, Minio, Rclone, S3Proxy, Versity]}
LARGE = large_clip()
# Without the media cache, every play reaches the server.
CONFIG = "[storage]\nmedia_cache_bytes = 0\n[api.upload]\norphan_age_s = 1\nbucket_wait_ms = 40_000\n"
RIGHTS = ["ListBucket", "GetObject", "PutObject", "DeleteObject", "AbortMultipartUpload"]


class Node(Cluster):
    """One node, which takes the settings of its bucket from `environment`. It does not start by itself."""

    def __init__(self, yin, work, settings):
        super().__init__(yin, work, 1, CONFIG)
        self.url = self.urls[0]
        self.data = self.work / "node0"
        self.environment |= settings
        self.serve = ["serve", "--config", self.config, "--data", self.data, "--cluster-listen", self.cluster[0],
                      "--http-listen", self.url.removeprefix("http://"), *self.flags(0)]

    def start_all(self):
        self.admin("init", 0)

    def spawn_node(self, _node):
        self.start("node0", *self.serve)

    @contextlib.contextmanager
    def changed(self, **settings):
        """Replaces settings of the bucket for the duration of a `with` block."""
        before = self.environment
        self.environment = before | {f"YIN_S3_{name.upper()}": value for name, value in settings.items()}
        yield
        self.environment = before


def fetch(url, part=None):
    request = urllib.request.Request(url, headers={"Range": f"bytes={part}"} if part else {})
    with OPENER.open(request, timeout=TIMEOUT_S) as response:
        assert response.status == (206 if part else 200), (part, response.status)
        return response.read()


@contextlib.contextmanager
def half_an_upload(node, login):
    """Sends the first half of LARGE. Yields a function that sends the rest, and returns the video."""
    head = b'--BOUNDARY\r\nContent-Disposition: form-data; name="title"\r\n\r\nhalf\r\n'
    head += b'--BOUNDARY\r\nContent-Disposition: form-data; name="file"; filename="a.mp4"\r\n\r\n'
    body = head + LARGE + b"\r\n--BOUNDARY--\r\n"
    half = len(body) // 2
    headers = {"Authorization": f"Bearer {login['token']}", "Content-Length": len(body),
               "Content-Type": "multipart/form-data; boundary=BOUNDARY"}

    def finish():
        connection.send(body[half:])
        response = connection.getresponse()
        video = json.load(response)
        assert response.status == 201, video
        return video

    def spooled():
        return sum(file.stat().st_size for file in (node.data / "spool").rglob("*"))

    connection = http.client.HTTPConnection(node.url.removeprefix("http://"), timeout=TIMEOUT_S)
    with contextlib.closing(connection):
        connection.request("POST", "/v1/videos", body[:half], headers)
        until("half of an upload", lambda: spooled() > half // 2)
        yield finish


def use(node, server):
    def files():
        return sorted(re.findall("<Key>([^<]*/[cv]/[^<]*)", server.request("GET", "/yin?list-type=2")))

    node.start_node(0)
    login = register(node.url, "anna")
    video = publish(node.url, login, "first", CLIP)
    url = video["play_url"]
    whole = fetch(url)
    assert fetch(video["cover_url"])
    parts = {"0-0": whole[:1], "5-99": whole[5:100], "1000-": whole[1000:], "-7": whole[-7:], "0-99999999": whole}
    for part, expected in parts.items():
        assert fetch(url, part) == expected, part
    assert fetch(publish(node.url, login, "large", LARGE)["play_url"]) == LARGE

    before = files()
    assert len(before) == 4, before
    for content in [b"a text", LARGE[:-1_000_000]]:
        try:
            raise AssertionError(f"taken for a video: {publish(node.url, login, 'refused', content)}")
        except urllib.error.HTTPError as error:
            assert error.code == 400, error
    with half_an_upload(node, login):
        pass
    until("refused files to leave the bucket", lambda: files() == before)

    server.request("PUT", f"/yin/{node.status(0)['cluster_id']}/v/20200101/orphan.mp4", "an orphan")
    assert files() != before
    planted = time.time()
    # Stores know only whole seconds.
    until("the file's age", lambda: time.time() > planted + 2)
    # A node sweeps when it becomes the leader.
    node.kill(0, signal.SIGTERM)
    node.start_node(0)
    until("the sweep", lambda: files() == before)

    with half_an_upload(node, login) as finish, concurrent.futures.ThreadPoolExecutor() as threads:
        server.shut_down()
        played = threads.submit(fetch, url)
        uploaded = threads.submit(finish)
        server.serve()
        assert played.result() == whole
        assert fetch(uploaded.result()["play_url"]) == LARGE
    node.admin("verify --blobs", 0)


def try_server(yin, kind):
    with work_folder() as work, kind(work) as server, Node(yin, work, server.settings()) as node:
        use(node, server)
    print(f"stores: {kind.name}: video, cover, ranges, parts, refusal, sweep and restart are fine", flush=True)


def expect_line(lines, words):
    assert len(lines) == 1 and words in lines[0], f"expected one line with {words}: {lines}"
    print(f"stores: {lines[0]}", flush=True)


def make_mistakes(node, server):
    untouched = shutil.copytree(node.data, node.work / "untouched")
    policy = re.search("^```json\n(.*?)^```", (ROOT / "docs/guides/buckets.md").read_text(), re.M | re.S)[1]

    def allow(policy):
        # The manual's policy is for a key. This one is for the bucket, so it has to name the key.
        server.request("PUT", "/yin?policy=", policy.replace('"Effect":', '"Principal": "node", "Effect":'))

    def ends(words, **settings):
        """A first start ends with this line."""
        shutil.rmtree(node.data)
        shutil.copytree(untouched, node.data)
        with node.changed(**settings):
            done = subprocess.run([node.program, *node.serve], env=node.environment | {"YIN_LOG": "warn"},
                                  capture_output=True, text=True, check=False, timeout=TIMEOUT_S)
        assert done.returncode != 0, done
        expect_line((done.stdout + done.stderr).splitlines(), words)

    def goes_on(words, **settings):
        """The start continues, and `yin status` has the line."""
        with node.changed(**settings):
            node.start_node(0)
            until(f"yin status to name {words}", lambda: words in (node.status(0).get("bucket_problem") or ""))
            expect_line(re.findall("^warning: .*(?:bucket|S3 server).*", node.admin("status", 0), re.M), words)
            node.kill(0, signal.SIGTERM)

    allow(policy)
    ends("s3.path_style = true", path_style="false")
    ends("s3.path_style = true", path_style="false", endpoint=server.endpoint.replace("127.0.0.1", "localhost"))
    ends("change s3.bucket", bucket="yni")
    ends("change YIN_S3_ACCESS_KEY", access_key="edon")
    ends("change YIN_S3_SECRET_KEY", secret_key="wrong")
    ends('s3.region = \\"us-east-1\\"', region="eu-west-9")
    ends("s3.endpoint", endpoint=f"https://{server.address}")
    for right in RIGHTS:
        # A node does not need the replacement.
        allow(policy.replace(f"s3:{right}", "s3:GetBucketAcl" if right == "ListBucket" else "s3:GetObjectTagging"))
        ends(f"allow them s3:{right},")
    allow(policy)
    goes_on("change s3.endpoint", endpoint=f"http://127.0.0.1:{free_port()}")
    goes_on("change s3.bucket", bucket="yni")
    goes_on("s3.path_style = true", path_style="false")
    node.start_node(0)
    until("the bucket to be usable with the manual's permissions", lambda: "the bucket is usable" in node.log(0))
    assert not list((server.data / "yin").rglob("yin-check*"))


def try_mistakes(yin):
    with work_folder() as work, Versity(work) as server:
        server.admin("create-user --access node --secret node-secret --role user")
        keys = {"YIN_S3_ACCESS_KEY": "node", "YIN_S3_SECRET_KEY": "node-secret"}
        with Node(yin, work, server.settings() | keys) as node:
            make_mistakes(node, server)
    print("stores: each mistake is named")


def main():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--yin", default="yin", help="the binary")
    arguments.add_argument("checks", nargs="*", default=[*SERVERS, "mistakes"])
    chosen = arguments.parse_args()
    for name in chosen.checks:
        if name == "mistakes":
            try_mistakes(chosen.yin)
        elif name in SERVERS:
            try_server(chosen.yin, SERVERS[name])
        else:
            arguments.error(f"no server is called {name}: choose from {', '.join(SERVERS)}")


if __name__ == "__main__":
    main()
