#!/usr/bin/env python3
"""Receives push messages from a node, and reads them with independent implementations: http_ece decrypts them, and
PyJWT verifies their VAPID token.

    tests/clients/push.py --yin PATH

The libraries are installed in a temporary directory."""
import argparse
import base64
import http.server
import json
import os
import queue
import subprocess
import sys
import tempfile
import threading
import time

from cluster import PATIENCE_S, Cluster, register, until, v1

received = queue.Queue()


class PushService(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        received.put((time.monotonic(), self.headers, self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(201)
        self.end_headers()

    def log_message(self, *_):
        pass


def check(url, origin):
    import http_ece
    import jwt
    from cryptography.hazmat.primitives.asymmetric import ec
    from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

    site_key = until("the feature level", lambda: v1(url, None, "GET", "/site").get("push_public_key"))
    signer = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), base64.urlsafe_b64decode(site_key + "="))
    ann, bob = register(url, "ann"), register(url, "bob")
    device, auth = ec.generate_private_key(ec.SECP256R1()), os.urandom(16)
    keys = {"p256dh": device.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint), "auth": auth}
    keys = {name: base64.urlsafe_b64encode(value).decode() for name, value in keys.items()}
    v1(url, bob, "POST", "/me/push-subscriptions", {"endpoint": f"{origin}/device", "keys": keys})
    began = time.monotonic()
    v1(url, ann, "POST", f"/conversations/{bob['user_id']}/messages", {"text": "你好 " + "😀" * 300})
    v1(url, ann, "PUT", f"/users/{bob['user_id']}/follow")
    payloads = {}
    for _ in range(2):
        arrived, headers, body = received.get(timeout=PATIENCE_S)
        assert arrived - began >= 10, f"pushed after {arrived - began} s"
        assert (headers["Content-Encoding"], headers["TTL"], len(headers["Topic"])) == ("aes128gcm", "86400", 32), headers
        token, key = headers["Authorization"].removeprefix("vapid t=").split(", k=")
        claims = jwt.decode(token, signer, ["ES256"], audience=origin)
        assert key == site_key and claims["sub"].startswith("https://") and claims["exp"] < time.time() + 86_400, claims
        payload = json.loads(http_ece.decrypt(body, private_key=device, auth_secret=auth, version="aes128gcm"))
        print(f"push: after {arrived - began:.1f} s: {payload | {'text': payload.get('text', '')[:4]}}", flush=True)
        del payload["tag"]
        payloads[payload.pop("kind")] = payload
    assert payloads == {
        "message": {"actor_name": "ann", "text": "你好 " + "😀" * 197, "url": f"/#/messages/{ann['user_id']}"},
        "follow": {"actor_name": "ann", "actor_count": 1, "url": "/#/inbox"},
    }, payloads
    print("push: passed")


def main():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--yin", default="yin", help="the binary")
    yin = arguments.parse_args().yin
    service = http.server.ThreadingHTTPServer(("127.0.0.1", 0), PushService)
    threading.Thread(target=service.serve_forever, daemon=True).start()
    origin = f"http://127.0.0.1:{service.server_port}"
    with tempfile.TemporaryDirectory() as work:
        subprocess.run([sys.executable, "-m", "venv", f"{work}/venv"], check=True)
        subprocess.run([f"{work}/venv/bin/pip", "install", "--quiet", "--target", f"{work}/python",
                        "http_ece==1.2.1", "PyJWT==2.10.1"], check=True, timeout=900)
        sys.path.insert(0, f"{work}/python")
        with Cluster(yin, work, 1, f'api.push_trusted_origins = ["{origin}"]\n') as cluster:
            check(cluster.urls[0], origin)


if __name__ == "__main__":
    main()
