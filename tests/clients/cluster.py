"""Starts an S3 server and nodes of the built binary, for the Python scripts in this folder and in tests/bench. Needs
only Python's standard library."""
import contextlib
import json
import os
import pathlib
import random
import re
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time
import urllib.parse
import urllib.request

ROOT = pathlib.Path(__file__).resolve().parents[2]
TIMEOUT_S = 60
CLIP = (ROOT / "tests/fixtures/clip1.mp4").read_bytes()
KEYS = {"YIN_S3_ACCESS_KEY": "test", "YIN_S3_SECRET_KEY": "test-secret-key"}
# A proxy for downloads cannot reach the nodes.
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def free_port():
    """A port on loopback that is free now. The kernel never gives it to an outgoing connection, which could take it
    while a server restarts."""
    while True:
        with contextlib.suppress(OSError):
            with socket.create_server(("127.0.0.1", random.randrange(10_240, 32_768))) as server:
                return server.getsockname()[1]


def until(what, found, timeout_s=TIMEOUT_S):
    """Waits until `found()` returns something true, and returns it. Fails after `timeout_s` seconds."""
    end = time.monotonic() + timeout_s
    while True:
        last = None
        try:
            if result := found():
                return result
        except (OSError, ValueError) as error:
            last = error
        if time.monotonic() > end:
            raise SystemExit(f"timed out after {timeout_s} s waiting for {what}: {last}")
        time.sleep(0.05)


def call(url, method="GET", headers=None, **parameters):
    """Sends a request with parameters in its query, as the app does. Returns the JSON of the response."""
    query = urllib.parse.urlencode(parameters)
    request = urllib.request.Request(f"{url}?{query}", method=method, headers=headers or {})
    with OPENER.open(request, timeout=TIMEOUT_S) as response:
        return json.load(response)


def v1(url, login, method, path, body=None, headers=None):
    """Sends a request to `/v1`, anonymously if `login` is None. Returns the JSON of the response, if it has any."""
    headers = (headers or {}) | ({"Authorization": f"Bearer {login['token']}"} if login else {})
    request = urllib.request.Request(f"{url}/v1{path}", body and json.dumps(body).encode(), headers, method=method)
    with OPENER.open(request, timeout=TIMEOUT_S) as response:
        return json.loads(response.read() or "null")


def register(url, name):
    """Registers a user, and returns `user_id` and `token`."""
    login = call(f"{url}/douyin/user/register/", "POST", username=name, password="password")
    assert login["status_code"] == 0, login
    return login


def publish(url, login, title, content):
    """Uploads a video, and returns it as `/v1` describes it."""
    parts = [(b'name="title"', title.encode()), (b'name="file"; filename="a.mp4"', content)]
    body = b"".join(b"--BOUNDARY\r\nContent-Disposition: form-data; %s\r\n\r\n%s\r\n" % part for part in parts)
    headers = {"Authorization": f"Bearer {login['token']}", "Content-Type": "multipart/form-data; boundary=BOUNDARY"}
    request = urllib.request.Request(f"{url}/v1/videos", body + b"--BOUNDARY--\r\n", headers)
    with OPENER.open(request, timeout=TIMEOUT_S) as response:
        return json.load(response)


def large_clip():
    """The clip with 9 MiB of filler in its last sample, so that nodes send it in parts."""
    filler = 9 << 20
    clip = bytearray(CLIP)

    def word(at):
        return struct.unpack_from(">I", clip, at)[0]

    def last_entry(counter):
        return counter + 4 * word(counter)

    mdat = clip.index(b"mdat")
    tracks = [clip.index(b"trak"), clip.rindex(b"trak", 0, mdat)]
    last_track = max(tracks, key=lambda at: word(last_entry(clip.index(b"stco", at) + 8)))
    for size in [mdat - 4, last_entry(clip.index(b"stsz", last_track) + 12)]:
        struct.pack_into(">I", clip, size, word(size) + filler)
    return bytes(clip) + bytes(filler)


@contextlib.contextmanager
def work_folder():
    """A temporary folder. After a failure, the ends of its logs are printed."""
    with tempfile.TemporaryDirectory() as work:
        try:
            yield pathlib.Path(work)
        except BaseException:
            for log in sorted(pathlib.Path(work).glob("*.log")):
                print(log.name, *log.read_text().splitlines()[-8:], sep="\n", file=sys.stderr)
            raise


class Loopback:
    """Takes the place of a `network.Network` if all processes share this host."""

    links = None

    def address(self, _host):
        return "127.0.0.1"

    def enter(self, _host):
        return []


class Servers:
    """Processes of one program, with their logs in `work`. They run for the duration of a `with` block."""

    def __init__(self, program, work, network):
        self.program = str(program)
        self.work = pathlib.Path(work)
        self.network = network
        self.processes = {}
        # The user's own settings are for other nodes, and a proxy cannot reach these.
        kept = {name: value for name, value in os.environ.items() if not name.startswith("YIN_")}
        self.environment = kept | KEYS | {"no_proxy": "*", "NO_PROXY": "*"}

    def __enter__(self):
        try:
            self.start_all()
        except BaseException:
            self.stop()
            raise
        return self

    def __exit__(self, *_):
        self.stop()

    def start_all(self):
        raise NotImplementedError

    def start(self, name, *arguments, host=None):
        with open(self.work / f"{name}.log", "a", encoding="utf-8") as log:
            command = [*self.network.enter(host), self.program, *arguments]
            self.processes[name] = subprocess.Popen(command, env=self.environment, stdout=log, stderr=log)

    def log(self, node):
        return (self.work / f"node{node}.log").read_text()

    def kill(self, node, how=signal.SIGKILL):
        """Sends a signal, and waits until the process is gone."""
        process = self.processes.pop(f"node{node}")
        process.send_signal(how)
        process.wait()

    def stop(self):
        for process in self.processes.values():
            with contextlib.suppress(ProcessLookupError):
                process.kill()
            process.wait()


def without_media_jobs(_node):
    """Most tests compare what is served with what was uploaded."""
    return ["--media-jobs-max", "0"]


class Cluster(Servers):
    """An S3 server and `count` nodes. `urls` are the addresses of their HTTP ports.

    Node N runs on host N of `network`, and `flags(N)` returns further arguments for its `yin serve`. With `started`,
    only that many nodes start by themselves.
    """

    def __init__(self, yin, work, count, config="", network=Loopback(), flags=without_media_jobs, started=None):
        super().__init__(yin, work, network)
        self.flags = flags
        self.started = started or count
        self.config = self.work / "yin.toml"
        self.config.write_text(config)
        self.s3 = f"{network.address(None)}:{free_port()}"
        self.cluster = [f"{network.address(node)}:{free_port()}" for node in range(count)]
        self.urls = [f"http://{network.address(node)}:{free_port()}" for node in range(count)]

    def start_all(self):
        self.start_s3()
        s3 = urllib.parse.urlsplit(f"//{self.s3}")
        until("the S3 server", lambda: socket.create_connection((s3.hostname, s3.port), 1).close() or True)
        self.admin("init", 0)
        for node in range(self.started):
            joins = self.join_flags() if node else []
            self.start_node(node, *joins)
        until("all nodes to vote", lambda: len(self.status(0)["voters"]) == min(self.started, 3))

    def start_s3(self):
        self.start("s3", "dev", "s3", "--listen", self.s3, "--dir", self.work / "s3")

    def admin(self, command, node, *flags):
        """Runs a command of `yin` with the data of a node. Returns what it prints."""
        command = [self.program, *command.split(), "--data", self.work / f"node{node}", *flags]
        done = subprocess.run(command, env=self.environment, capture_output=True, text=True, check=False)
        # 3: it was served, with a warning.
        assert done.returncode in [0, 3], f"{command}: {done.stdout}{done.stderr}"
        return done.stdout

    def status(self, node):
        """What `yin status` knows of a node."""
        return json.loads(self.admin("status", node, "--output", "json"))

    def token(self):
        """A join token for one more node."""
        return re.search(r"YINJOIN-\S+", self.admin("token", 0)).group()

    def join_flags(self):
        return ["--join", self.cluster[0], "--token", self.token()]

    def start_node(self, node, *flags):
        """Starts a node and waits until it is ready."""
        self.spawn_node(node, *flags)
        self.wait_until_ready(node)

    def spawn_node(self, node, *flags):
        self.start(
            f"node{node}", "serve", "--config", self.config, "--data", self.work / f"node{node}",
            "--http-listen", self.urls[node].removeprefix("http://"), "--cluster-listen", self.cluster[node],
            "--s3-endpoint", f"http://{self.s3}", "--s3-path-style", *self.flags(node), *flags,
            host=node,
        )

    def wait_until_ready(self, node, timeout_s=TIMEOUT_S):
        ready = f"{self.urls[node]}/readyz"
        until(f"node {node} to be ready", lambda: OPENER.open(ready, timeout=5).status == 200, timeout_s)
