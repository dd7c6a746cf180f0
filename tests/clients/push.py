#!/usr/bin/env python3
"""Acts as a push service for three nodes, whose leader is killed before it can push. Independent implementations read
the messages: http_ece decrypts them, and PyJWT verifies their VAPID token.

    tests/clients/push.py --yin PATH [--without-libraries]

The libraries are installed in a temporary directory."""
import argparse
import base64
import collections
import http.server
import json
import os
import subprocess
import sys
import tempfile
import threading
import time

from cluster import ROOT, Cluster, publish, register, until, v1

Request = collections.namedtuple("Request", "time headers body")
received = collections.defaultdict(list)
AUTH = os.urandom(16)


class PushService(http.server.BaseHTTPRequestHandler):
    """Its response depends on the path."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        received[self.path].append(Request(time.monotonic(), self.headers, body))
        if self.path == "/slow" and len(received["/moved"]) < 2:
            # Until the node gives up.
            self.rfile.read()
            return
        is_busy = self.path == "/busy" and len(received["/busy"]) == 1
        self.send_response(503 if is_busy else {"/gone": 410, "/moved": 307}.get(self.path, 201))
        self.send_header("Location", "/redirected")
        self.end_headers()

    def log_message(self, *_):
        pass


def create_group(url, origin, owner, keys):
    """Returns the id of a group with two further members. Their endpoints are /group and, for a muted one, /muted."""
    members = {path: register(url, path[1:]) for path in ["/group", "/muted"]}
    for path, user in members.items():
        v1(url, user, "PUT", f"/users/{owner['user_id']}/follow")
        v1(url, owner, "PUT", f"/users/{user['user_id']}/follow")
        v1(url, user, "POST", "/me/push-subscriptions", {"endpoint": origin + path, "keys": keys})
    ids = [str(user["user_id"]) for user in members.values()]
    group = v1(url, owner, "POST", "/groups", {"name": "Hikers", "member_ids": ids})["id"]
    v1(url, members["/muted"], "PUT", f"/conversations/{group}/mute")
    return group


def story(cluster, origin, device_key):
    """Returns the routes of the conversation and of the comment that were pushed to /ok, besides a follow, and
    that of the group that was pushed to /group."""
    url = cluster.urls[0]
    ann, reader, away = (register(url, name) for name in ["ann", "reader", "away"])
    # Standard base64 with padding is accepted, too.
    keys = {"p256dh": device_key, "auth": base64.b64encode(AUTH).decode()}
    for user, paths in [(reader, "/read"), (away, "/slow /gone /moved /busy /removed /ok")]:
        v1(url, user, "PUT", f"/users/{ann['user_id']}/follow")
        for path in paths.split():
            subscription = {"endpoint": origin + path, "expirationTime": None, "keys": keys}
            v1(url, user, "POST", "/me/push-subscriptions", subscription)
    v1(url, away, "DELETE", f"/me/push-subscriptions?endpoint={origin}/removed")
    group = create_group(url, origin, ann, keys)

    def leader(nodes):
        return until("a leader", lambda: [node for node in nodes if cluster.status(node)["role"] == "leader"])[0]

    old = leader(range(3))
    began = time.monotonic()
    for text in ["when?", "at noon"]:
        v1(url, ann, "POST", f"/conversations/{group}/messages", {"text": text})
    for user, text in [(reader, "hello"), (away, "first"), (away, "你好 " + "😀" * 300)]:
        v1(url, ann, "POST", f"/conversations/{user['user_id']}/messages", {"text": text})
    v1(url, ann, "PUT", f"/users/{reader['user_id']}/follow")
    v1(url, reader, "PUT", f"/conversations/{ann['user_id']}/read")
    v1(url, reader, "PUT", "/notifications/read")
    cluster.kill(old)
    new = leader({0, 1, 2} - {old})
    until("a retry", lambda: len(received["/busy"]) == 2)
    counts = {path: len(requests) for path, requests in received.items() if path != "/slow"}
    assert counts == {"/ok": 1, "/group": 1, "/gone": 1, "/moved": 1, "/busy": 2}, counts
    assert received["/ok"][0].time - began >= 10, "pushed too early"
    assert all(received["/ok"][0].time < it.time for it in received["/slow"][1:]), "/slow delayed /ok"

    until("a follow", lambda: v1(cluster.urls[new], ann, "PUT", f"/users/{away['user_id']}/follow") is None)
    video = publish(cluster.urls[new], ann, "a video", (ROOT / "tests/fixtures/clip1.mp4").read_bytes())
    comment = v1(cluster.urls[new], ann, "POST", f"/videos/{video['id']}/comments", {"text": "@away"})
    until("their pushes", lambda: len(received["/ok"]) == len(received["/moved"]) == 3)
    assert len(received["/gone"]) == 1, "the dead subscription was kept"
    # The queue keeps an entry until /slow has been retried.
    until("an empty queue", lambda: "no such record" in cluster.admin("show key", new, "QueuedPush"))
    assert json.loads(cluster.admin("verify", new, "--output", "json"))["difference_count"] == 0
    print(f"push: the next leader pushed after {received['/ok'][0].time - began:.1f} s; requests by path: {counts}")
    return f"/#/messages/{ann['user_id']}", f"/#/video/{video['id']}?comment={comment['id']}", f"/#/messages/{group}"


def with_libraries(cluster, origin, site_key):
    import http_ece
    import jwt
    from cryptography.hazmat.primitives.asymmetric import ec
    from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

    device = ec.generate_private_key(ec.SECP256R1())
    point = device.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)
    conversation, comment, group = story(cluster, origin, base64.urlsafe_b64encode(point).decode())
    signer = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), base64.urlsafe_b64decode(site_key + "="))
    payloads = []
    for _, headers, body in received["/group"] + received["/ok"]:
        assert (headers["Content-Encoding"], headers["TTL"], len(headers["Topic"])) == ("aes128gcm", "86400", 32), headers
        token, key = headers["Authorization"].removeprefix("vapid t=").split(", k=")
        claims = jwt.decode(token, signer, ["ES256"], audience=origin)
        assert key == site_key and claims["sub"].startswith("https://") and claims["exp"] < time.time() + 86_400, claims
        payloads.append(json.loads(http_ece.decrypt(body, private_key=device, auth_secret=AUTH, version="aes128gcm")))
    assert len({it.pop("tag") for it in payloads}) == 4
    assert sorted(payloads, key=lambda it: it["kind"], reverse=True) == [
        {"kind": "message", "actor_name": "ann", "group_name": "Hikers", "text": "at noon", "url": group},
        {"kind": "message", "actor_name": "ann", "text": "你好 " + "😀" * 197, "url": conversation},
        {"kind": "mention", "actor_name": "ann", "actor_count": 1, "text": "@away", "url": comment},
        {"kind": "follow", "actor_name": "ann", "actor_count": 1, "url": "/#/inbox"},
    ], payloads
    print("push: http_ece decrypted two messages and two notifications, and PyJWT verified their tokens")


def main():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--yin", default="yin", help="the binary")
    arguments.add_argument("--without-libraries", action="store_true", help="installs and decrypts nothing")
    chosen = arguments.parse_args()
    service = http.server.ThreadingHTTPServer(("127.0.0.1", 0), PushService)
    threading.Thread(target=service.serve_forever, daemon=True).start()
    origin = f"http://127.0.0.1:{service.server_port}"
    config = f'api.push_trusted_origins = ["{origin}"]\n'
    with tempfile.TemporaryDirectory() as work, Cluster(chosen.yin, work, 3, config) as cluster:
        site_key = v1(cluster.urls[0], None, "GET", "/site")["push_public_key"]
        if chosen.without_libraries:
            # Any point on the curve will do.
            story(cluster, origin, site_key)
            return
        subprocess.run([sys.executable, "-m", "venv", f"{work}/venv"], check=True)
        subprocess.run([f"{work}/venv/bin/pip", "install", "--quiet", "--disable-pip-version-check", "--target",
                        f"{work}/python", "http_ece==1.2.3", "PyJWT==2.16.0"], check=True, timeout=900)
        sys.path.insert(0, f"{work}/python")
        with_libraries(cluster, origin, site_key)


if __name__ == "__main__":
    main()
