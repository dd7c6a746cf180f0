"""schemathesis hooks. Random ids, passwords and files would all be rejected early, so most are replaced with valid
ones. The file `unreached` lists the operations that have not succeeded yet."""
import email.policy
import json
import logging
import os
import pathlib
import random
import re
import subprocess
import threading
import urllib.parse

import oidc_provider_mock
import pyotp
import requests
import schemathesis
import werkzeug.serving
from aiosmtpd.controller import Controller
from authenticator import Authenticator

PASSWORD = "correct horse"
CLIP, IMAGE = (pathlib.Path(os.environ[name]).read_bytes() for name in ["CLIP", "IMAGE"])
rng = random.Random(os.environ["YIN_SEED"])
paths = json.loads(pathlib.Path("openapi.json").read_text())["paths"]
unreached = {f"{method.upper()} {path}" for path, item in paths.items() for method in item}
# A stream never ends. events.py tests it.
unreached.remove("GET /v1/events")


class Mailbox:
    """Keeps the code of the latest mail to each address."""
    codes = {}

    async def handle_DATA(self, _server, _session, envelope):
        text = email.message_from_bytes(envelope.content, policy=email.policy.default).get_content()
        self.codes[envelope.rcpt_tos[0]] = re.search(r"code=(\S+)", text)[1]
        return "250 OK"


class Account:
    def __init__(self):
        self.name = f"user{rng.getrandbits(64)}"
        self.headers = {}
        # Mails per client address are limited, and that limit is not a setting.
        self.http = requests.Session()
        source = (f"127.1.{rng.randrange(256)}.{rng.randrange(1, 255)}", 0)
        self.http.get_adapter("http://").init_poolmanager(1, 1, source_address=source)
        created = self.call("POST", "/users", json={"name": self.name, "password": PASSWORD})
        self.id = created["user"]["id"]
        self.recovery_code = created["recovery_codes"][0]
        self.headers = {"Authorization": f"Bearer {created['token']}"}

    def call(self, method, path, **body):
        response = self.http.request(method, f"{os.environ['URL']}/v1{path}", headers=self.headers, timeout=60, **body)
        assert response.ok, response.text
        return response.json() if response.content else None

    def friend(self):
        other = Account()
        other.call("PUT", f"/users/{self.id}/follow")
        self.call("PUT", f"/users/{other.id}/follow")
        return other.id

    def group(self):
        return self.call("POST", "/groups", json={"name": "a group", "member_ids": [self.friend()]})["id"]

    def mailed_code(self):
        address = f"{self.name}@example.org"
        self.call("PUT", "/me/email", json={"email": address, "password": PASSWORD})
        return Mailbox.codes[address]

    def totp_code(self):
        return pyotp.TOTP(self.call("POST", "/me/totp", json={"password": PASSWORD})["secret"]).now()

    def api_token(self):
        return self.call("POST", "/me/tokens", json={"name": "bot", "scopes": ["read"], "password": PASSWORD})

    def new_passkey(self):
        begun = self.call("POST", "/me/passkey-challenges", json={"password": PASSWORD})
        self.authenticator = Authenticator("https://yin.example")
        return {"ceremony": begun["ceremony"], "credential": self.authenticator.create(begun["options"]), "name": "key"}

    def add_passkey(self):
        return self.call("POST", "/me/passkeys", json=self.new_passkey())["id"]

    def passkey_proof(self):
        self.add_passkey()
        begun = self.call("POST", "/passkey-challenges", json={})
        return {"ceremony": begun["ceremony"], "credential": self.authenticator.get(begun["options"])}

    def provider_response(self):
        begun = self.call("POST", "/oidc/authorizations", json={})
        redirect = requests.post(begun["url"], data={"sub": self.name}, allow_redirects=False, timeout=60)
        query = urllib.parse.urlsplit(redirect.headers["Location"]).query
        return {"ceremony": begun["ceremony"], **dict(urllib.parse.parse_qsl(query))}

    def ticket(self):
        return {"ticket": self.call("POST", "/oidc/tickets", json=self.provider_response())["ticket"]}

    def linked_ticket(self):
        self.call("PUT", "/me/identity", json={**self.ticket(), "password": PASSWORD})
        return self.ticket()


# The members of these bodies are valid only together.
PROOFS = {
    "/v1/me/passkeys": Account.new_passkey,
    "/v1/passkey-sessions": Account.passkey_proof,
    "/v1/oidc/tickets": Account.provider_response,
    "/v1/oidc/sessions": Account.linked_ticket,
    "/v1/oidc/users": lambda account: {**account.ticket(), "name": f"new{rng.getrandbits(64)}"},
    "/v1/me/identity": Account.ticket,
}

os.environ["AUTHLIB_INSECURE_TRANSPORT"] = "1"
logging.getLogger("werkzeug").setLevel(logging.ERROR)
provider = werkzeug.serving.make_server("127.0.0.1", int(os.environ["OIDC_PORT"]), oidc_provider_mock.app())
threading.Thread(target=provider.serve_forever, daemon=True).start()

Controller(Mailbox(), hostname="127.0.0.1", port=int(os.environ["SMTP_PORT"])).start()
owner = Account()
peer = Account()
chief = Account()
video = owner.call("POST", "/videos", data={"title": "a clip"}, files={"file": CLIP})["id"]
video_to_repost = chief.call("POST", "/videos", data={"title": "a clip"}, files={"file": CLIP})["id"]
message = peer.call("POST", f"/conversations/{owner.id}/messages", json={"text": "hello"})["id"]
for admin in [owner, chief]:
    subprocess.run([os.environ["YIN"], "user", "role", admin.name, "admin", "--data", os.environ["YIN_DATA"]], check=True)
# Without allowed domains, the node contacts no other server.
subprocess.run([os.environ["YIN"], "config", "set", "federation.mode", "allowlist", "--data", os.environ["YIN_DATA"]], check=True)
report = peer.call("POST", "/reports", json={"video_id": video, "category": "spam"})


def action():
    """Returns a decision against the owner, who can appeal it."""
    return chief.call("POST", "/moderation/actions", json={"kind": "reset_bio", "user_id": owner.id, "reason": "r"})["id"]


def reported_avatar():
    url = peer.call("PUT", "/me/avatar", data=IMAGE)["avatar_url"]
    Account().call("POST", "/reports", json={"user_id": peer.id, "category": "spam"})
    return url.rsplit("-", 1)[1]


def comment():
    return owner.call("POST", f"/videos/{video}/comments", json={"text": "hello"})["id"]


def own_message():
    return owner.call("POST", f"/conversations/{peer.id}/messages", json={"text": "hi"})["id"]


def invitation():
    return owner.call("POST", "/invites", json={})["id"]


def upload():
    return owner.call("POST", "/videos", data={"title": "a clip"}, files={"file": CLIP})["id"]


def requester(account):
    account.call("PATCH", "/me/privacy", json={"private": True})
    peer.call("PUT", f"/users/{account.id}/follow")
    return peer.id


@schemathesis.hook
def before_call(_context, case, _kwargs):
    path = case.operation.path
    method = case.operation.method
    # These requests can end a session, change a password, delay later logins, hide the owner or reach the limit of
    # groups, so each gets a new account.
    is_risky = re.search("session|security|password|recovery|email|deletion|privacy|block|follow-requests|totp|tokens|passkey|oidc|identity|me/name|me/federation|groups", path)
    account = Account() if is_risky else owner
    if (method, path) == ("delete", "/v1/me/totp"):
        account.call("PUT", "/me/totp", json={"code": account.totp_code()})
    if (method, path) == ("delete", "/v1/me/identity"):
        account.linked_ticket()
    if (method, path) == ("put", "/v1/me/federation/searchable"):
        account.call("PUT", "/me/federation", json={"handle": account.name})
    case.headers.update(account.headers)
    valid = {
        "id": lambda: {"users": peer.id, "videos": video, "me": "current", "moderation": peer.id, "reports": report["id"]}[path.split("/")[2]],
        **({"id": lambda: video if "/videos/" in path else Account().id} if "/admin/" in path else {}),
        **({"id": invitation} if "invites" in path else {}),
        **({"id": lambda: requester(account)} if "follow-requests" in path else {}),
        **({"id": lambda: peer.id} if re.search("/me/followers|message-requests", path) else {}),
        **({"id": own_message} if "/messages/" in path else {}),
        **({"id": lambda: account.api_token()["id"]} if "tokens" in path else {}),
        **({"id": account.add_passkey} if "passkeys" in path else {}),
        **({"id": lambda: video_to_repost} if "repost" in path else {}),
        **({"id": upload} if (method, path) == ("delete", "/v1/videos/{id}") else {}),
        "comments_enabled": lambda: True,
        "audience": lambda: "public",
        "user_id": lambda: peer.id,
        "comment_id": comment,
        "reply_to": comment,
        **({"reply_to": own_message} if "/conversations/" in path else {}),
        **({"id": account.group, "user_id": account.friend} if "/groups/" in path else {}),
        "member_ids": lambda: [account.friend()],
        "emoji": lambda: "👍",
        "message_id": lambda: message,
        "name": lambda: account.name,
        "handle": lambda: account.name,
        "password": lambda: PASSWORD,
        "old_password": lambda: PASSWORD,
        "code": lambda: account.mailed_code() if "email" in path else account.recovery_code,
        **({"code": account.totp_code} if "totp" in path else {}),
        "token": lambda: account.call("POST", "/sessions", json={"name": account.name, "password": PASSWORD})["token"],
        "scopes": lambda: ["read"],
        "language": lambda: "en",
        "app_url": lambda: "https://yin.example/",
        "file": lambda: CLIP,
        "video_id": lambda: video,
        "action_id": action,
        "receipt": lambda: report["receipt"],
        "category": lambda: "spam",
        # Not a takedown, which would bar the clip.
        "kind": lambda: "reset_bio",
        "queue": lambda: rng.choice(["reports", "review", "appeals"]),
        "endpoint": lambda: "https://push.invalid/",
        "keys": lambda: {"p256dh": owner.call("GET", "/site")["push_public_key"], "auth": "A" * 22},
        "user_ids": lambda: [Account().id],
        "avatar": reported_avatar,
        "role": lambda: "user",
        **({"name": lambda: "site.description", "value": lambda: "a text"} if "/admin/" in path else {}),
    }
    # Few random combinations of the optional members name one target.
    if path in ["/v1/reports", "/v1/moderation/actions"] and isinstance(case.body, dict) and rng.random() < 0.5:
        case.body = {name: case.body[name] for name in ["category", "kind", "reason"] if name in case.body}
        case.body["user_id"] = peer.id
    # A random query parameter may be named `file`, and the clip does not fit into a URL.
    declared = {it.get("name") for it in paths[path][method].get("parameters", [])}
    for values in [case.path_parameters, case.query, case.body]:
        for name in list(values) if isinstance(values, dict) else []:
            if values is case.query and name not in declared:
                continue
            if name in valid and rng.random() < 0.75:
                values[name] = valid[name]()
            elif name == "cursor" and rng.random() < 0.75:
                del values[name]
    if path in PROOFS and isinstance(case.body, dict) and rng.random() < 0.5:
        case.body.update(PROOFS[path](account))
    if case.media_type == "application/octet-stream" and rng.random() < 0.25:
        case.body = b"WEBVTT\n\n00:00.000 --> 00:01.000\nHello\n" if "captions" in path else IMAGE


@schemathesis.hook
def after_call(_context, case, response):
    if response.status_code < 300:
        unreached.discard(f"{case.method.upper()} {case.operation.path}")
    pathlib.Path("unreached").write_text(", ".join(sorted(unreached)))
