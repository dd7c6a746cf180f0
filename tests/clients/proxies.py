#!/usr/bin/env python3
"""Runs nginx, HAProxy and Caddy with the examples of deploy/proxies in front of three nodes, and uses yin through
each as a phone does: over HTTPS, with a video larger than nginx's default limit, while a node dies or is
cut off, and without a quorum.

    tests/clients/proxies.py [--yin PATH] [nginx|haproxy|caddy ...]

Needs ffmpeg and openssl. tests/scripts/proxy-tools.sh gets the proxies. What is missing is left out."""
import argparse
import collections
import contextlib
import http.client
import http.server
import json
import os
import pathlib
import select
import shutil
import ssl
import subprocess
import tempfile
import threading
import time
import urllib.parse
import uuid

from cluster import ROOT, Cluster, free_port, until

EXAMPLES = ROOT / "deploy/proxies"
# The addresses of the nodes in the examples.
NODES = ["192.0.2.11:8080", "192.0.2.12:8080", "192.0.2.13:8080"]
# How long the examples may need to notice a node that comes or goes.
CLIENT_TIMEOUT_S = 5


def replaced(text, pairs):
    """Replaces each key by its value. Fails if the example lacks one, since then it would not be tested."""
    for old, new in pairs.items():
        assert old in text, f"the example has no {old!r}"
        text = text.replace(old, new)
    return text


class Proxy:
    """A proxy with its example, changed only in addresses, ports, files and the name."""

    def __init__(self, kind, work, nodes):
        self.port = free_port()
        self.work = pathlib.Path(tempfile.mkdtemp(prefix=f"{kind}-", dir=work))
        addresses = dict(zip(NODES, nodes, strict=True))
        config, check, run = getattr(self, kind)(addresses, pathlib.Path(work))
        config.chmod(0o644)
        checked = subprocess.run(check, capture_output=True, text=True, check=False)
        assert checked.returncode == 0, f"{kind} refuses its example: {checked.stdout}{checked.stderr}"
        self.output = open(self.work / "output", "w", encoding="utf-8")
        self.process = subprocess.Popen(run, stdout=self.output, stderr=self.output, cwd=self.work)

    def nginx_defaults(self, addresses, work):
        """nginx with nothing but `proxy_pass` in its location."""
        server = (EXAMPLES / "nginx.conf").read_text().split("location / {")[0]
        return self.nginx(addresses, work, server + "location / { proxy_pass http://yin; } }")

    def nginx(self, addresses, work, example=None):
        example = replaced(example or (EXAMPLES / "nginx.conf").read_text(), addresses | {
            "listen 443 ": f"listen 127.0.0.1:{self.port} ",
            "yin.example;": "localhost;",
            "/etc/ssl/yin.example.pem": f"{work}/cert.pem",
            "/etc/ssl/yin.example.key": f"{work}/key.pem",
            "/var/log/nginx/yin.log": f"{self.work}/access.log",
        })
        (self.work / "yin.conf").write_text(example)
        config = self.work / "nginx.conf"
        # What Debian's own nginx.conf has around the files of conf.d.
        config.write_text(f"""
            daemon off; worker_processes 2; pid {self.work}/pid; error_log {self.work}/error.log;
            events {{ worker_connections 768; }}
            http {{
                client_body_temp_path {self.work}/body; proxy_temp_path {self.work}/proxy;
                fastcgi_temp_path {self.work}/f; uwsgi_temp_path {self.work}/u; scgi_temp_path {self.work}/s;
                sendfile on; tcp_nopush on; gzip on;
                include {self.work}/yin.conf;
            }}""")
        command = ["nginx", "-e", f"{self.work}/error.log", "-c", str(config)]
        return config, [*command, "-t"], command

    def haproxy(self, addresses, work):
        both = (work / "cert.pem").read_text() + (work / "key.pem").read_text()
        (work / "both.pem").write_text(both)
        config = self.work / "haproxy.cfg"
        config.write_text(replaced((EXAMPLES / "haproxy.cfg").read_text(), addresses | {
            "bind :443 ": f"bind 127.0.0.1:{self.port} ",
            "/etc/ssl/yin.example.pem": f"{work}/both.pem",
        }))
        return config, ["haproxy", "-c", "-f", config], ["haproxy", "-db", "-f", config]

    def caddy(self, addresses, work):
        config = self.work / "Caddyfile"
        tls = f"https://localhost:{self.port} {{\n\ttls {work}/cert.pem {work}/key.pem"
        example = replaced((EXAMPLES / "Caddyfile").read_text(), addresses | {"yin.example {": tls})
        config.write_text(replaced(example, {"\tservers {": "\tadmin off\n\tauto_https disable_redirects\n\tservers {"}))
        flags = ["--config", config, "--adapter", "caddyfile"]
        environment = ["env", f"HOME={self.work}", f"XDG_DATA_HOME={self.work}", f"XDG_CONFIG_HOME={self.work}"]
        return config, [*environment, "caddy", "validate", *flags], [*environment, "caddy", "run", *flags]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.terminate()
        try:
            self.process.wait(5)
        except subprocess.TimeoutExpired:
            # Caddy waits for open connections.
            self.process.kill()
            self.process.wait()
        self.output.close()


class Phone:
    """An HTTP client that trusts the certificate of this test. Each request has a connection of its own."""

    def __init__(self, port, certificate):
        self.port = port
        self.trust = ssl.create_default_context(cafile=certificate)

    def connect(self, timeout=30):
        return http.client.HTTPSConnection("localhost", self.port, context=self.trust, timeout=timeout)

    def send(self, method, path, body=None, headers=None, timeout=30, **parameters):
        """Returns status, headers and body of the response."""
        connection = self.connect(timeout)
        try:
            target = f"{path}?{urllib.parse.urlencode(parameters)}" if parameters else path
            connection.request(method, target, body, headers or {})
            response = connection.getresponse()
            return response.status, response.headers, response.read()
        finally:
            connection.close()

    def call(self, method, path, headers=None, **parameters):
        """Returns the JSON of a response that has to be a success."""
        status, _, body = self.send(method, path, headers=headers, **parameters)
        response = json.loads(body) if status == 200 else {"status_code": None}
        assert response["status_code"] == 0, f"{method} {path}: {status} {body[:300]}"
        return response


def form(token, title, video):
    """A multipart body with its type. The token comes first, as apps send it."""
    mark = uuid.uuid4().hex
    fields = {"token": token, "title": title}
    head = "".join(f'--{mark}\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n'
                   for name, value in fields.items())
    head += (f'--{mark}\r\nContent-Disposition: form-data; name="data"; filename="clip.mp4"\r\n'
             "Content-Type: video/mp4\r\n\r\n")
    return head.encode() + video + f"\r\n--{mark}--\r\n".encode(), f"multipart/form-data; boundary={mark}"


def registered(phone, name):
    """Returns the login of a new user, or nothing while the nodes have no leader."""
    status, _, body = phone.send("POST", "/douyin/user/register/", username=name, password="password")
    assert status in [200, 503], f"{status} {body[:300]}"
    return json.loads(body) if status == 200 else None


def publishes(phone, login, video):
    """Publishes a large video. Its links lead through the proxy, also for a player that seeks."""
    assert len(video) > 1 << 20, "nginx would accept this video by default"
    body, kind = form(login["token"], "large", video)
    status, _, response = phone.send("POST", "/douyin/publish/action/", body, {"Content-Type": kind})
    assert status == 200 and json.loads(response)["status_code"] == 0, f"{status} {response[:300]}"
    newest = phone.call("GET", "/douyin/feed/", token=login["token"])["video_list"][0]
    assert newest["title"] == "large", newest
    base = f"https://localhost:{phone.port}"
    for link in ["play_url", "cover_url"]:
        assert newest[link].startswith(f"{base}/media/"), f"{link}: {newest[link]}"
    path = newest["play_url"].removeprefix(base)
    status, _, whole = phone.send("GET", path)
    assert status == 200 and len(whole) > 1 << 20, f"{status}, {len(whole)} bytes"
    status, headers, part = phone.send("GET", path, headers={"Range": "bytes=1000000-1000999"})
    assert (status, part) == (206, whole[1_000_000:1_001_000]), f"{status} {headers}"
    return newest["id"]


def rejects_early(phone):
    """An upload with an old token is refused before the phone has sent the video, since the proxy does not
    collect it first."""
    body, kind = form("yin1.1.old", "refused", b"")
    size = 100 << 20
    piece = bytes(64 << 10)
    connection = phone.connect()
    # This reads the session tickets of TLS. Otherwise they would look like the response below.
    connection.request("GET", "/douyin/feed/")
    connection.getresponse().read()
    connection.putrequest("POST", "/douyin/publish/action/")
    connection.putheader("Content-Type", kind)
    connection.putheader("Content-Length", str(size))
    connection.endheaders(body[:body.rindex(b"\r\n--")])
    # Phones send on while they wait. Caddy needs that: it responds to only when the next piece arrives.
    sent = 0
    while not select.select([connection.sock], [], [], 0.02)[0]:
        sent += len(piece)
        assert sent < size / 4, "no response yet"
        connection.send(piece)
    response = connection.getresponse()
    text = response.read()
    connection.close()
    assert response.status == 200 and json.loads(text)["status_code"] == 2002, f"{response.status} {text[:300]}"


def polls(phone, ann, bob):
    """A chat poll that waits sends something before clients give up, and ends when the message is there."""
    connection = phone.connect(CLIENT_TIMEOUT_S)
    parameters = {"token": bob["token"], "to_user_id": ann["user_id"], "pre_msg_time": 1, "wait_ms": 20_000}
    began = time.monotonic()
    connection.request("GET", f"/douyin/message/chat/?{urllib.parse.urlencode(parameters)}")
    response = connection.getresponse()
    assert response.read(1) == b" ", "the response begins with a space"
    phone.call("POST", "/douyin/message/action/", token=ann["token"], to_user_id=bob["user_id"],
               action_type=1, content="hello")
    messages = json.loads(response.read())["message_list"]
    connection.close()
    assert [message["content"] for message in messages] == ["hello"], messages
    assert time.monotonic() - began < 15, "the message came late"


def streams(phone, ann, bob):
    """An event stream delivers each event at once, and resumes with the message that it has missed."""
    def connect(last_id):
        connection = phone.connect(CLIENT_TIMEOUT_S)
        headers = {"Authorization": f"Bearer {bob['token']}", "Accept-Encoding": "gzip", "Last-Event-ID": last_id}
        connection.request("GET", "/v1/events", headers=headers)
        return connection.getresponse()

    def wait(stream, kind):
        for _ in range(10):
            name, data, last_id, _ = (stream.readline().decode().strip().partition(": ")[2] for _ in range(4))
            if name == kind:
                return json.loads(data), last_id
        raise AssertionError(f"no {kind} event")

    def send(text):
        phone.call("POST", "/douyin/message/action/", token=ann["token"], to_user_id=bob["user_id"],
                   action_type=1, content=text)

    with connect("") as stream:
        wait(stream, "ping")
        send("live")
        assert wait(stream, "message")[0]["message"]["text"] == "live"
        _, last_id = wait(stream, "ping")
    send("missed")
    with connect(last_id) as stream:
        assert wait(stream, "message")[0]["message"]["text"] == "missed"


def survives(phone, cluster, ann, video):
    """The node that serves this phone dies. No read gets an error of the proxy, and each comment is there once."""
    _, headers, _ = phone.send("GET", "/douyin/feed/", token=ann["token"])
    node = int(headers["X-Yin-Node"])
    dying = next(at for at in range(3) if cluster.status(at)["node"] == node)
    earlier = comments(phone, ann, video)
    written = []
    for number in range(30):
        if number == 10:
            cluster.kill(dying)
        # On a busy machine, the others may need a while until they have a leader.
        status = phone.send("GET", "/douyin/feed/")[0]
        assert status in [200, 503], f"a read failed: {status}"
        text = f"{phone.port} {number}"
        key = {"Idempotency-Key": str(uuid.uuid4())}

        def write(text=text, key=key):
            status, _, body = phone.send("POST", "/douyin/comment/action/", headers=key, token=ann["token"],
                                         video_id=video, action_type=1, comment_text=text)
            return status == 200 and json.loads(body)["status_code"] == 0

        until(f"comment {number}", write)
        written.append(text)
    found = comments(phone, ann, video)
    assert found == written[::-1] + earlier, f"{found}, written: {written}"
    return dying


def serves_without_quorum(phone, cluster, dead):
    """A second node dies. The last one serves the page and a video, also after the proxy has found it not ready."""
    second = (dead + 1) % 3
    cluster.kill(second)
    until("the quorum to be missed", lambda: phone.send("GET", "/readyz")[0] == 503)
    # The examples do not expose the results of their health checks.
    time.sleep(2 * CLIENT_TIMEOUT_S)

    def plays():
        began = time.monotonic()
        video = json.loads(phone.send("GET", "/douyin/feed/")[2]).get("video_list", [{}])[0]
        paths = ["/", urllib.parse.urlsplit(video.get("play_url", "/missing")).path]
        is_served = all(phone.send("GET", path, headers={"Range": "bytes=0-99"})[0] in [200, 206] for path in paths)
        return is_served and time.monotonic() - began < CLIENT_TIMEOUT_S

    until("a video without a quorum", plays)
    status = phone.send("POST", "/douyin/user/register/", username="late", password="password")[0]
    assert status in [502, 503], f"a write without a quorum: {status}"
    return second


def comments(phone, login, video):
    found = phone.call("GET", "/douyin/comment/list/", token=login["token"], video_id=video)
    return [comment["content"] for comment in found["comment_list"]]


class DyingNode(http.server.BaseHTTPRequestHandler):
    """Reads a request and hangs up, like a node that dies after it has written. Counts what it read."""

    protocol_version = "HTTP/1.1"
    read = collections.Counter()

    def do_GET(self):
        if self.path.startswith("/readyz"):
            self.send_response(200)
            self.send_header("Content-Length", "0")
            self.end_headers()
            return
        self.count()

    def do_POST(self):
        self.count()

    def count(self):
        self.read[self.path] += 1
        self.close_connection = True

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def proxy_before(handler, kind, work, certificate):
    """Yields a client of a proxy in front of three servers with this handler."""
    nodes = [http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) for _ in range(3)]
    for node in nodes:
        threading.Thread(target=node.serve_forever, daemon=True).start()
    with Proxy(kind, work, [f"127.0.0.1:{node.server_port}" for node in nodes]) as proxy:
        phone = Phone(proxy.port, certificate)
        until(f"{kind} to listen", lambda: phone.connect().connect() is None)
        yield phone
    for node in nodes:
        node.shutdown()
        node.server_close()


def repeats_only_safe_requests(kind, work, certificate):
    """A write that a node may have read is not sent to another one, unless the cluster recognises it."""
    DyingNode.read.clear()
    key = {"Idempotency-Key": "a"}
    for method, path, headers in [("POST", "/write", {}), ("POST", "/keyed", key), ("GET", "/read", {})]:
        # A proxy avoids nodes that have failed, and so might have no other node for a later request.
        with proxy_before(DyingNode, kind, work, certificate) as phone:
            def arrives(method=method, path=path, headers=headers):
                status = phone.send(method, path, headers=headers)[0]
                assert status >= 500, f"{path}: {status}"
                return DyingNode.read[path]

            until(f"{path} to arrive", arrives)
    read = dict(DyingNode.read)
    assert read["/write"] == 1, f"a write was sent again: {read}"
    assert read["/read"] > 1, f"a read was not sent again: {read}"
    assert read["/keyed"] > 1 or kind != "haproxy", f"a write with a key was not sent again: {read}"


class PartitionedNode(http.server.BaseHTTPRequestHandler):
    """Responds with its port. Like a node that is cut off, it fails only the full readiness check."""

    cut_off = None

    def do_GET(self):
        port = self.server.server_port
        self.send_response(503 if self.path == "/readyz" and port == self.cut_off else 200)
        self.send_header("X-Yin-Node", port)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


def prefers_working_nodes(kind, work, certificate):
    """A client leaves its node while only that one is cut off, and then returns."""
    with proxy_before(PartitionedNode, kind, work, certificate) as phone:
        def node():
            return int(phone.send("GET", "/")[1].get("X-Yin-Node", "none"))

        PartitionedNode.cut_off = own = until("a node", node)
        until("another node", lambda: node() != own)
        PartitionedNode.cut_off = None
        until("the first node", lambda: node() == own)


def check(kind, cluster, work, video):
    began = time.monotonic()
    certificate = work / "cert.pem"
    repeats_only_safe_requests(kind, work, certificate)
    # nginx has no active health checks.
    if kind != "nginx":
        prefers_working_nodes(kind, work, certificate)
    with Proxy(kind, work, [url.removeprefix("http://") for url in cluster.urls]) as proxy:
        phone = Phone(proxy.port, certificate)
        until(f"{kind} to find the nodes", lambda: phone.send("GET", "/readyz")[0] == 200)
        ann, bob = (until("a user", lambda name=name: registered(phone, f"{name}-{kind}")) for name in ["ann", "bob"])
        published = publishes(phone, ann, video)
        rejects_early(phone)
        polls(phone, ann, bob)
        streams(phone, ann, bob)
        if kind == "nginx":
            with Proxy("nginx_defaults", work, [url.removeprefix("http://") for url in cluster.urls]) as plain:
                other = Phone(plain.port, certificate)
                until("nginx to listen", lambda: other.connect().connect() is None)
                streams(other, ann, bob)
        dead = survives(phone, cluster, ann, published)
        second = serves_without_quorum(phone, cluster, dead)
    cluster.start_node(second)
    cluster.start_node(dead)
    print(f"proxies: {kind}: well, {time.monotonic() - began:.0f} s", flush=True)


def use_tools():
    """Uses the proxies that tests/scripts/proxy-tools.sh has unpacked, unless others are installed."""
    tools = subprocess.run([ROOT / "tests/scripts/proxy-tools.sh"], check=True, stdout=subprocess.PIPE, text=True)
    tools = pathlib.Path(tools.stdout.strip())
    libraries = [os.environ.get("LD_LIBRARY_PATH"), *map(str, tools.glob("usr/lib/*-linux-gnu"))]
    os.environ["PATH"] += f":{tools}/usr/sbin:{tools}/usr/bin"
    os.environ["LD_LIBRARY_PATH"] = ":".join(filter(None, libraries))


def main():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--yin", default="yin", help="the binary")
    arguments.add_argument("proxies", nargs="*", default=["nginx", "haproxy", "caddy"])
    chosen = arguments.parse_args()
    use_tools()
    present = [kind for kind in chosen.proxies if shutil.which(kind)]
    for kind in set(chosen.proxies) - set(present):
        print(f"proxies: left out: {kind} is not installed")
    if not present:
        return
    with tempfile.TemporaryDirectory() as work:
        work = pathlib.Path(work)
        # The workers of nginx run as another user.
        work.chmod(0o755)
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj",
                        "/CN=localhost", "-addext", "subjectAltName=DNS:localhost", "-keyout", work / "key.pem",
                        "-out", work / "cert.pem"], check=True, capture_output=True)
        subprocess.run(["ffmpeg", "-v", "error", "-f", "lavfi", "-i", "testsrc2=size=640x360:duration=4", "-c:v",
                        "libx264", "-preset", "ultrafast", "-qp", "1", "-pix_fmt", "yuv420p", work / "clip.mp4"],
                       check=True)
        video = (work / "clip.mp4").read_bytes()
        with Cluster(chosen.yin, work, 3, '[api]\ntrusted_proxies = ["127.0.0.1"]\n') as cluster:
            for kind in present:
                check(kind, cluster, work, video)


if __name__ == "__main__":
    main()
