#!/usr/bin/env python3
"""Uploads the same video with eleven HTTP libraries of five languages, each as its documentation tells, and checks
that yin stored all of them alike: bytes, title and duration.

    tests/clients/uploads.py --yin PATH       starts a node for it
    tests/clients/uploads.py --node URL       uses a running one

The libraries are installed in a temporary folder. Needs ffprobe, and for all of them curl, Go, Node.js, Maven and a
JDK. What is missing is left out."""
import argparse
import contextlib
import hashlib
import http.client
import json
import pathlib
import shutil
import subprocess
import sys
import tempfile
import urllib.parse
import urllib.request
import uuid

from cluster import ROOT, Cluster, call, register

PYTHON = ["requests==2.34.2", "httpx==0.29.0", "aiohttp==3.14.5"]
NODE = ["undici@8.14.1", "axios@1.23.0"]
JAVA = ["OkHttp", "Retrofit"]
UPLOADS = pathlib.Path(__file__).resolve().parent / "uploads"
CLIP = ROOT / "tests/fixtures/clip1.mp4"
# It has what libraries write in different ways: other scripts, quotes, signs of queries.
TITLE = '海边 "sunset" & more: 100 %, §1+1'


def run(command, folder):
    """Runs a command in a folder. Returns what it prints."""
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise SystemExit(f"uploads: {command[:3]} failed:\n{done.stdout}{done.stderr}")
    return done.stdout


def are_there(programs, libraries):
    """Whether the programs are installed that these libraries need."""
    missing = [program for program in programs if not shutil.which(program)]
    if missing:
        print(f"uploads: left out: {', '.join(libraries)}, since {' and '.join(missing)} is missing", flush=True)
    return not missing


def install(folder):
    """Installs the libraries. Returns the command for each, without URL, token, title and file."""
    commands = {}
    run([sys.executable, "-m", "venv", "python"], folder)
    run(["python/bin/pip", "install", "--quiet", *PYTHON], folder)
    for library in PYTHON:
        name = library.partition("=")[0]
        commands[library] = ["python/bin/python", UPLOADS / "upload.py", name]
    if are_there(["node", "npm"], NODE):
        run(["npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", ".", *NODE], folder)
        for library in NODE:
            commands[library] = ["node", UPLOADS / "upload.mjs", library.partition("@")[0]]
    if are_there(["mvn", "javac"], JAVA):
        run(["mvn", "--batch-mode", "--strict-checksums", "--quiet", "-f", UPLOADS / "pom.xml", "dependency:copy-dependencies",
             f"-DoutputDirectory={folder}/java"], folder)
        for library in JAVA:
            commands[library] = ["java", "-cp", "java/*", UPLOADS / f"{library}Upload.java"]
    if are_there(["go"], ["Go"]):
        run(["go", "build", "-o", "go-upload", UPLOADS / "upload.go"], folder)
        commands["Go"] = ["./go-upload"]
    return commands


def with_curl(url, token, title, path):
    # --form-string and quotes keep curl from reading signs such as @ and ; in a value.
    return run(["curl", "--silent", "--show-error", "--form-string", f"token={token}", "--form-string",
                f"title={title}", "--form", f"data=@{path}", url], ".")


def as_dart(url, token, title, path, prefix, file_head):
    """Sends what a library of Dart sends, since no package registry has Dart itself. Seen in the sources of http
    (`multipart_request.dart`) and dio (`form_data.dart`)."""
    mark = prefix + str(uuid.uuid4().int)[:10]
    body = b""
    for name, value in {"token": token, "title": title}.items():
        head = f'--{mark}\r\ncontent-disposition: form-data; name="{name}"'
        if not value.isascii():
            head += "\r\ncontent-type: text/plain; charset=utf-8\r\ncontent-transfer-encoding: binary"
        body += f"{head}\r\n\r\n{value}\r\n".encode()
    body += f"--{mark}\r\n{file_head}\r\n\r\n".encode() + pathlib.Path(path).read_bytes()
    body += f"\r\n--{mark}--\r\n".encode()
    where = urllib.parse.urlsplit(url)
    connection = http.client.HTTPConnection(where.netloc, timeout=30)
    headers = {"user-agent": "Dart/3.5 (dart:io)", "accept-encoding": "gzip",
               "content-type": f"multipart/form-data; boundary={mark}"}
    connection.request("POST", where.path, body, headers)
    with contextlib.closing(connection):
        return connection.getresponse().read().decode()


def with_dart_http(*upload):
    disposition = 'content-disposition: form-data; name="data"; filename="clip.mp4"'
    return as_dart(*upload, "dart-http-boundary-", f"content-type: application/octet-stream\r\n{disposition}")


def with_dio(*upload):
    disposition = 'content-disposition: form-data; name="data"; filename="clip.mp4"'
    return as_dart(*upload, "--dio-boundary-", f"{disposition}\r\ncontent-type: application/octet-stream")


def duration(path):
    """The seconds that a player shows, as text."""
    return run(["ffprobe", "-v", "error", "-show_entries", "format=duration", "-of", "csv=p=0", path], ".").strip()


def stored(url, login, folder):
    """What the newest video of this user is: title, digest and duration."""
    videos = call(f"{url}/douyin/publish/list/", user_id=login["user_id"], token=login["token"])["video_list"]
    with urllib.request.urlopen(videos[0]["play_url"], timeout=30) as response:
        video = response.read()
    copy = folder / "stored.mp4"
    copy.write_bytes(video)
    return len(videos), videos[0]["title"], hashlib.sha256(video).hexdigest(), duration(copy)


def compare(url, folder):
    """Uploads with each library. Returns how many videos differ from what was expected."""
    installed = install(folder)
    clients = {"curl": with_curl, "Dart http": with_dart_http, "dio": with_dio}
    for library, command in installed.items():
        clients[library] = lambda *upload, command=command: run([*command, *upload], folder)
    login = register(url, f"uploads-{uuid.uuid4().hex[:8]}")
    failed = 0
    digests = set()
    expected = (TITLE, duration(CLIP))
    for count, (library, upload) in enumerate(clients.items(), 1):
        response = json.loads(upload(f"{url}/douyin/publish/action/", login["token"], TITLE, str(CLIP)))
        found, title, digest, seconds = stored(url, login, folder) if response["status_code"] == 0 else [None] * 4
        digests.add(digest)
        is_right = (found, title, seconds) == (count - failed, *expected) and len(digests) == 1
        failed += not is_right
        print(f"uploads: {library}: {'well' if is_right else f'FAILED: {response} {title} {seconds} {digest}'}", flush=True)
    print(f"uploads: {len(clients)} libraries, {failed} failed")
    return failed


def main():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--yin", default="yin", help="the binary")
    arguments.add_argument("--node", help="address of a running node, such as http://127.0.0.1:8080")
    chosen = arguments.parse_args()
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as running:
        folder = pathlib.Path(folder)
        url = chosen.node or running.enter_context(Cluster(chosen.yin, folder, 1)).urls[0]
        sys.exit(compare(url, folder) > 0)


if __name__ == "__main__":
    main()
