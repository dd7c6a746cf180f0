#!/usr/bin/env python3
"""Tests resumable uploads with real processes.

    tests/clients/tus.py [--yin PATH] [clients|memory|expiry ...]

clients   tuspy and tus-java-client upload through nginx, and their node is killed halfway
memory    200 MB add at most 32 MB to a node's memory, with the embedded S3 server and with versitygw
expiry    an abandoned upload leaves nothing in the bucket

Needs ffmpeg, openssl, Maven, a JDK and Go. tests/scripts/proxy-tools.sh gets nginx."""
import argparse
import contextlib
import json
import os
import pathlib
import re
import socket
import sys
import tempfile
import threading
import urllib.request

from cluster import Cluster, free_port, register, until
from proxies import Proxy, use_tools
from s3_servers import Versity
from uploads import CLIP, run

HERE = pathlib.Path(__file__).resolve().parent / "tus"
CHUNK = 2 << 20
MEMORY_MAX = 32_000_000


def make_video(work, size):
    """Returns a video of at least `size` bytes."""
    noise = work / "noise.mp4"
    path = work / f"{size}.mp4"
    run(["ffmpeg", "-y", "-f", "lavfi", "-i", "testsrc2=size=320x240:duration=1,noise=alls=99:allf=t", "-c:v", "libx264",
         "-preset", "ultrafast", "-qp", "4", "-pix_fmt", "yuv420p", noise], work)
    run(["ffmpeg", "-y", "-stream_loop", str(size // noise.stat().st_size + 1), "-i", noise, "-c", "copy", path], work)
    return path


def frames(source):
    """Returns a checksum of the decoded frames."""
    return run(["ffmpeg", "-v", "error", "-xerror", "-i", source, "-f", "md5", "-"], ".")


class User:
    def __init__(self, url):
        self.token = register(url, "ada")["token"]

    def send(self, method, url, headers, body=None):
        headers = {"Authorization": f"Bearer {self.token}", "Tus-Resumable": "1.0.0"} | headers
        return urllib.request.urlopen(urllib.request.Request(url, body, headers, method=method), timeout=600)

    def upload(self, url, body, length):
        """Sends `body` in one request. Returns the upload's id."""
        created = self.send("POST", f"{url}/v1/uploads", {"Upload-Length": length})
        headers = {"Upload-Offset": 0, "Content-Type": "application/offset+octet-stream"}
        self.send("PATCH", f"{url}/v1/{created.headers['Location']}", headers, body)
        return created.headers["Location"].rpartition("/")[2]

    def publish(self, url, upload_id):
        body = json.dumps({"upload_id": upload_id, "title": "A video"}).encode()
        return json.load(self.send("POST", f"{url}/v1/videos", {"Content-Type": "application/json"}, body))


class Relays:
    """Stand between the proxy and the nodes. They count the bytes, and kill the node that gets byte `fatal`."""

    def __init__(self, cluster, fatal):
        self.cluster = cluster
        self.fatal = fatal
        self.count = 0
        self.killed = None
        self.listeners = [socket.create_server(("127.0.0.1", free_port())) for _ in cluster.urls]
        self.addresses = [f"127.0.0.1:{it.getsockname()[1]}" for it in self.listeners]
        for node in range(len(cluster.urls)):
            threading.Thread(target=self.accept, args=[node], daemon=True).start()

    def accept(self, node):
        with contextlib.suppress(OSError):
            while True:
                proxy, _ = self.listeners[node].accept()
                server = socket.create_connection(("127.0.0.1", self.cluster.urls[node].rpartition(":")[2]))
                for ends in [(proxy, server, node), (server, proxy, None)]:
                    threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source, target, node):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                self.count += len(data) * (node is not None)
                if node is not None and self.killed is None and self.count >= self.fatal:
                    self.killed = node
                    self.listeners[node].shutdown(socket.SHUT_RDWR)
                    self.cluster.kill(node)
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)


def clients(yin, work):
    use_tools()
    run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=localhost", "-addext",
         "subjectAltName=DNS:localhost", "-keyout", "key.pem", "-out", "cert.pem"], work)
    run(["keytool", "-importcert", "-noprompt", "-file", "cert.pem", "-keystore", "trust", "-storepass", "public"], work)
    run([sys.executable, "-m", "venv", "python"], work)
    run(["python/bin/pip", "install", "--quiet", "tuspy==1.5.0"], work)
    run(["mvn", "--batch-mode", "--strict-checksums", "--quiet", "-f", HERE / "pom.xml", "dependency:copy-dependencies",
         f"-DoutputDirectory={work}/java"], work)
    trust = ["-Djavax.net.ssl.trustStore=trust", "-Djavax.net.ssl.trustStorePassword=public"]
    commands = {
        "tuspy": ["env", "REQUESTS_CA_BUNDLE=cert.pem", "python/bin/python", HERE / "upload.py"],
        "tus-java-client": ["java", *trust, "-cp", "java/*", HERE / "Upload.java"],
    }
    video = make_video(work, 6 * CHUNK)
    size = video.stat().st_size
    with Cluster(yin, work, 3) as cluster:
        user = User(cluster.urls[0])
        for name, command in commands.items():
            relays = Relays(cluster, size // 2)
            with Proxy("nginx", work, relays.addresses) as proxy:
                until("nginx", lambda: socket.create_connection(("127.0.0.1", proxy.port), 1).close() or True)
                url = run([*command, f"https://localhost:{proxy.port}/v1/uploads", user.token, video, str(CHUNK)], work)
            assert relays.killed is not None and size < relays.count < size + CHUNK + 20_000, (size, relays.count)
            published = user.publish(cluster.urls[relays.killed - 1], url.strip().rpartition("/")[2])
            assert frames(published["play_url"]) == frames(video)
            print(f"tus: {name}: node {relays.killed} killed; {relays.count - size} bytes more than the file's {size} "
                  f"were sent, in chunks of {CHUNK}; all frames are identical", flush=True)
            cluster.start_node(relays.killed)


class OnVersity(Cluster):
    def start_s3(self):
        server = Versity(self.work)
        self.s3 = server.address
        self.environment |= server.settings()
        # The server then ends with the nodes.
        server.processes = self.processes
        server.start_all()


def memory(yin, work):
    small = CLIP.read_bytes()
    large = make_video(work, 200_000_000).read_bytes()
    for name, kind in {"embedded S3": Cluster, "versitygw": OnVersity}.items():
        with kind(yin, tempfile.mkdtemp(dir=work), 1) as cluster:
            url = cluster.urls[0]
            process = pathlib.Path(f"/proc/{cluster.processes['node0'].pid}")
            read = lambda field: 1024 * int(re.search(rf"{field}:\s+(\d+)", (process / "status").read_text())[1])
            user = User(url)
            # Loads the code with a clip that is too small to leave buffers behind, and resets the peak.
            user.publish(url, user.upload(url, small, len(small)))
            (process / "clear_refs").write_text("5")
            before = read("VmRSS")
            upload_id = user.upload(url, large, len(large))
            sending = read("VmHWM") - before
            user.publish(url, upload_id)
            added = read("VmHWM") - before
            print(f"tus: {name}: {len(large) / 1e6:.0f} MB added {sending / 1e6:.1f} MB of memory while they arrived, "
                  f"and {added / 1e6:.1f} MB until they were published", flush=True)
            assert added <= MEMORY_MAX


def expiry(yin, work):
    with Cluster(yin, work, 1, "[api.upload]\nresumable_lifetime_s = 15\n") as cluster:
        pieces = lambda: [it for it in (work / "s3/yin").glob("*/u/**/*") if it.is_file()]
        verify = lambda: json.loads(cluster.admin("verify", 0, "--blobs", "--output", "json"))
        user = User(cluster.urls[0])
        video = make_video(work, 5 << 20).read_bytes()
        user.upload(cluster.urls[0], video, 2 * len(video))
        count = len(pieces())
        assert count > 1 and verify()["orphaned"] == 0
        until("the upload to expire", lambda: verify()["orphaned"] == count)
        # A short deadline makes sweeps frequent.
        run([yin, "config", "set", "erasure.deadline_s", "10", "--data", work / "node0"], work)
        until("the sweep", lambda: not pieces())
        print(f"tus: {count} pieces expired and were swept; yin verify --blobs: {verify()}", flush=True)
        assert (verify()["orphaned"], verify()["missing_count"]) == (0, 0)


def main():
    checks = {check.__name__: check for check in [clients, memory, expiry]}
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--yin", default="yin", help="the binary")
    arguments.add_argument("checks", nargs="*", default=list(checks))
    chosen = arguments.parse_args()
    for name in chosen.checks:
        with tempfile.TemporaryDirectory() as work:
            # The workers of nginx run as another user.
            os.chmod(work, 0o755)
            checks[name](chosen.yin, pathlib.Path(work))


if __name__ == "__main__":
    main()
