#!/usr/bin/env python3
"""Tests the OpenAPI document of `/v1` with third-party tools, against a running node.

    tests/clients/v1.py --yin PATH [--document FILE] [typescript] [python] [kotlin] [schemathesis]

Each generated client registers, uploads, pages through a list, likes a video, patches one profile field, sets an
avatar and reads an error. It then chats as a user who has a reply and a reaction, and is in a group. schemathesis must
get no 5xx and no response that the document does not describe; YIN_SEED sets its seed. The tools are installed in a
temporary directory. Needs Node.js, Maven and a JDK.

To test that the clients of an older release still work, pass its docs/reference/openapi.json as --document."""
import argparse
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import urllib.request

from cluster import ROOT, Cluster, free_port, register, v1

SOURCES = ROOT / "tests/clients/v1"
CLIP = ROOT / "tests/fixtures/clip1.mp4"
IMAGE = ROOT / "docs/images/app-phone.jpg"
CHECKS = "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance"
# Without rate limits, the requests reach their handlers.
LIMITS = ["register_per_address", "login_per_address", "upload_per_address", "upload_per_user", "write_per_user"]
CONFIG = """
api.public_url = "https://yin.example"
mail = {{ host = "127.0.0.1", port = {smtp}, tls = "none", from = "yin@example.org" }}
oidc = {{ issuer = "http://127.0.0.1:{oidc}", client_id = "yin", client_secret_file = "{secret}" }}
""" + "".join(f"api.limits.{limit} = {{{{ per_second = 0, burst = 0 }}}}\n" for limit in LIMITS)


def config(work):
    secret = pathlib.Path(work, "oidc-secret")
    secret.write_text("any secret")
    return CONFIG.format(smtp=os.environ["SMTP_PORT"], oidc=os.environ["OIDC_PORT"], secret=secret)


def prepare_chat(url, name):
    """Returns the token of a user whose friend has sent a reply and a reaction, and then a message to their group."""
    user = register(url, f"{name}_reader")
    friend = register(url, f"{name}_friend")
    v1(url, user, "PUT", f"/users/{friend['user_id']}/follow")
    v1(url, friend, "PUT", f"/users/{user['user_id']}/follow")
    question = v1(url, user, "POST", f"/conversations/{friend['user_id']}/messages", {"text": "question"})["id"]
    messages = f"/conversations/{user['user_id']}/messages"
    v1(url, friend, "POST", messages, {"text": "answer", "reply_to": question})
    v1(url, friend, "PUT", f"{messages}/{question}/reaction", {"emoji": "👍"})
    group = v1(url, friend, "POST", "/groups", {"name": "friends", "member_ids": [str(user["user_id"])]})["id"]
    v1(url, friend, "POST", f"/conversations/{group}/messages", {"text": "hello"})
    return user["token"]


def run(*command):
    subprocess.run(command, check=True, timeout=3600)


def pip(*packages):
    run(sys.executable, "-m", "venv", "venv")
    run("venv/bin/pip", "install", "--quiet", "--disable-pip-version-check", *packages)


def typescript(url):
    # The generator needs the compiler API that TypeScript 7 removed.
    run("npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", ".",
        "@hey-api/openapi-ts@0.99.0", "typescript@6.0.3", "@types/node@26.6.13")
    run("npx", "openapi-ts", "--silent", "--input", "./openapi.json", "--output", "generated")
    run("npx", "tsc", "--strict", "--target", "esnext", "--module", "nodenext", "--types", "node", "client.ts")
    run("node", "client.js", url, CLIP, IMAGE)


def python(url):
    pip("openapi-python-client==0.29.1")
    # It skips, with only a warning, what it does not understand.
    pathlib.Path("generator.json").write_text('{"post_hooks": []}')
    run("venv/bin/openapi-python-client", "generate", "--path", "openapi.json", "--config", "generator.json",
        "--meta", "none", "--output-path", "generated", "--fail-on-warning")
    run("venv/bin/python", "client.py", url, CLIP, IMAGE)


def kotlin(url):
    run("mvn", "--batch-mode", "--strict-checksums", "--quiet", "compile", "dependency:copy-dependencies")
    run("java", "-cp", "target/classes:target/dependency/*", "ClientKt", url, CLIP, IMAGE)


def schemathesis(url):
    # With authlib 1.10, the provider fails every authorization; its version 0.4.8 cannot sign tokens with 1.6.
    pip("schemathesis==4.32.5", "hypothesis==6.179.0", "aiosmtpd==1.4.6", "pyotp==2.12.5", "fido2==2.3.0",
        "oidc-provider-mock==0.3.4", "authlib==1.6.12")
    seed = os.environ.get("YIN_SEED", "0")
    os.environ.update(SCHEMATHESIS_HOOKS="hooks", YIN_SEED=seed, URL=url, CLIP=str(CLIP), IMAGE=str(IMAGE))
    run("venv/bin/schemathesis", "run", "openapi.json", "--url", url, "--exclude-path", "/v1/events",
        "--checks", CHECKS, "--seed", seed,
        "--max-examples", "50", "--no-shrink", "--suppress-health-check", "all", "--warnings", "off")
    if unreached := pathlib.Path("unreached").read_text():
        raise SystemExit(f"v1: these operations never succeeded; extend v1/hooks.py: {unreached}")


def main():
    tools = {tool.__name__: tool for tool in [typescript, python, kotlin, schemathesis]}
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--yin", default="yin", help="the binary")
    arguments.add_argument("--document", type=pathlib.Path, help="an OpenAPI document; default: that of the node")
    arguments.add_argument("tools", nargs="*", default=list(tools), help="default: all")
    chosen = arguments.parse_args()
    document = chosen.document and chosen.document.resolve().as_uri()
    os.environ.update(SMTP_PORT=str(free_port()), OIDC_PORT=str(free_port()))
    with tempfile.TemporaryDirectory() as work, Cluster(chosen.yin, work, 1, config(work)) as cluster:
        os.environ.update(YIN=cluster.program, YIN_DATA=f"{work}/node0")
        for name in chosen.tools:
            os.chdir(shutil.copytree(SOURCES, f"{work}/{name}"))
            urllib.request.urlretrieve(document or f"{cluster.urls[0]}/v1/openapi.json", "openapi.json")
            os.environ["CHAT_TOKEN"] = prepare_chat(cluster.urls[0], name)
            tools[name](cluster.urls[0])
            print(f"v1: {name}: passed", flush=True)


if __name__ == "__main__":
    main()
