#!/usr/bin/env python3
"""Measures the memory of idle event streams on one node of three. With these streams open, it then compares the latency
of a like with the time that a message needs to its recipient at another node.

    tests/clients/streams.py --yin PATH [--streams 10000]

Use a release build on an idle machine. If the open file limit allows too few connections, the remaining streams share
HTTP/2 connections, and are reported separately. Fails if a stream costs more than 30 kB, or has ended."""
import argparse
import http.client
import json
import pathlib
import re
import resource
import socket
import statistics
import struct
import tempfile
import time
import urllib.parse

from cluster import ROOT, Cluster, register
from proxies import form

BYTES_MAX = 30_000
PER_USER = 25
SAMPLES = 200
# As behind a proxy, where one address may have all connections.
CONFIG = '[api]\ntrusted_proxies = ["127.0.0.1"]\n[api.password]\nmemory_kib = 8\npasses = 1\n'


def read_until(connection, text):
    got = b""
    while text not in got:
        piece = connection.recv(65_536)
        assert piece and b'"status":' not in piece, f"the stream failed: {got + piece}"
        got += piece


def open_http1(port, tokens):
    """Opens one stream for each token."""
    connections = [socket.create_connection(("127.0.0.1", port), 60) for _ in tokens]
    for connection, token in zip(connections, tokens, strict=True):
        connection.sendall(f"GET /v1/events HTTP/1.1\r\nHost: x\r\nUser-Agent: test\r\n"
                           f"Authorization: Bearer {token}\r\n\r\n".encode())
    for connection in connections:
        read_until(connection, b"event: unread")
    return connections


def open_http2(port, tokens):
    """The same on one connection. HPACK entries: 2 is GET, 6 http, 4 :path, 1 :authority, 23 authorization."""
    def frame(kind, flags, stream, payload):
        return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload

    connection = socket.create_connection(("127.0.0.1", port), 60)
    connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0, b"") + frame(8, 0, 0, struct.pack(">I", 1 << 30)))
    for number, token in enumerate(tokens):
        value = f"Bearer {token}".encode()
        block = b"\x82\x86\x04\x0a/v1/events\x01\x01x\x0f\x08" + bytes([len(value)]) + value
        connection.sendall(frame(1, 5, 2 * number + 1, block))
    got = b""
    while got.count(b"event: unread") < len(tokens):
        piece = connection.recv(65_536)
        assert piece, "the connection was closed"
        got += piece
    return [connection]


def memory(process):
    status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
    return int(re.search(r"RssAnon:\s+(\d+)", status)[1]) * 1024


def is_open(connection):
    """Returns whether the TCP state is ESTABLISHED."""
    return connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1) == b"\x01"


def latencies(sender_port, stream, ann, bob):
    """Returns the medians of a like's response and of a message's arrival, in milliseconds."""
    sender = http.client.HTTPConnection("127.0.0.1", sender_port)
    headers = {"Authorization": f"Bearer {ann['token']}"}

    def response():
        got = sender.getresponse()
        body = got.read()
        assert got.status < 300, body
        return body

    body, kind = form(ann["token"], "one", (ROOT / "tests/fixtures/clip1.mp4").read_bytes())
    sender.request("POST", "/douyin/publish/action/", body, {"Content-Type": kind})
    response()
    sender.request("GET", f"/v1/users/{ann['user_id']}/videos", None, headers)
    video = json.loads(response())["items"][0]["id"]
    likes = []
    messages = []
    for number in range(SAMPLES):
        began = time.perf_counter()
        sender.request("DELETE" if number % 2 else "PUT", f"/v1/videos/{video}/like", None, headers)
        response()
        likes.append(time.perf_counter() - began)
        began = time.perf_counter()
        sender.request("POST", f"/v1/conversations/{bob['user_id']}/messages", f'{{"text":"m{number}"}}'.encode(), headers)
        read_until(stream, f'"m{number}"'.encode())
        messages.append(time.perf_counter() - began)
        response()
    return [1000 * statistics.median(times) for times in [likes, messages]]


def measure(cluster, count):
    url = cluster.urls[0]
    node = cluster.processes["node2"]
    ports = [urllib.parse.urlsplit(it).port for it in cluster.urls]
    users = [register(url, f"idle{number}") for number in range(-(-count // PER_USER))]
    tokens = [users[number // PER_USER]["token"] for number in range(count)]
    ann = register(url, "ann")
    bob = register(url, "bob")
    [stream] = open_http1(ports[2], [bob["token"]])
    room = int(re.search(r'"connections":(\d+)', cluster.log(2))[1]) - 200
    idle = []
    costs = []
    for name, part, connect in [("HTTP/1.1", tokens[:room], open_http1), ("HTTP/2", tokens[room:], open_http2)]:
        if part:
            before = memory(node)
            for start in range(0, len(part), 100):
                idle += connect(ports[2], part[start:start + 100])
            # This stream is the newest, so all others have then sent a ping too.
            with open_http1(ports[2], [ann["token"]])[0] as newest:
                read_until(newest, b"event: ping")
            costs.append((memory(node) - before) // len(part))
            print(f"streams: {len(part)} idle over {name}: {costs[-1]} bytes each", flush=True)
    like, message = latencies(ports[1], stream, ann, bob)
    print(f"streams: a like takes {like:.2f} ms, a message to another node {message:.2f} ms: {message / like:.2f} times")
    assert all(map(is_open, idle)), "streams have ended"
    assert max(costs) <= BYTES_MAX, f"a stream costs more than {BYTES_MAX} bytes"


def main():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--yin", default="yin", help="the binary")
    arguments.add_argument("--streams", type=int, default=10_000)
    chosen = arguments.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with tempfile.TemporaryDirectory() as work, Cluster(chosen.yin, work, 3, CONFIG) as cluster:
        measure(cluster, chosen.streams)


if __name__ == "__main__":
    main()
