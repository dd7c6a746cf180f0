#!/usr/bin/env python3
"""A client of the chart's Service. It opens a connection for each request, and never retries.

    client.py write URL    posts comments and reads the feed, four times a second for at most an hour
    client.py check URL    fails unless the site has each acknowledged comment exactly once

It keeps its results in the files `video`, `acknowledged` and `failed` of the current directory.
"""

import collections
import http.client
import json
import pathlib
import sys
import time
import urllib.request

CLIP = pathlib.Path(__file__).parent / "../fixtures/clip1.mp4"


def call(url, body=None, token=None, content_type="application/json"):
    headers = {"Content-Type": content_type} | ({"Authorization": f"Bearer {token}"} if token else {})
    data = json.dumps(body).encode() if isinstance(body, dict) else body
    with urllib.request.urlopen(urllib.request.Request(url, data, headers), timeout=15) as response:
        return json.load(response)


def append(name, line):
    with pathlib.Path(name).open("a") as file:
        print(line, file=file)


def write(url):
    token = call(f"{url}/v1/users", {"name": "anna", "password": "a long password 7"})["token"]
    form = (
        b'--edge\r\nContent-Disposition: form-data; name="title"\r\n\r\nClip\r\n'
        b'--edge\r\nContent-Disposition: form-data; name="file"; filename="clip.mp4"\r\n\r\n'
    )
    form += CLIP.read_bytes() + b"\r\n--edge--\r\n"
    video = call(f"{url}/v1/videos", form, token, "multipart/form-data; boundary=edge")["id"]
    pathlib.Path("video").write_text(video)
    for number in range(4 * 3600):
        try:
            call(f"{url}/v1/videos/{video}/comments", {"text": f"comment {number}"}, token)
            append("acknowledged", f"comment {number}")
            call(f"{url}/douyin/feed/")
        except (OSError, http.client.HTTPException) as error:
            append("failed", f"{time.strftime('%T')} {error}")
        time.sleep(0.25)


def check(url):
    acknowledged = pathlib.Path("acknowledged").read_text().splitlines()
    token = call(f"{url}/v1/sessions", {"name": "anna", "password": "a long password 7"})["token"]
    comments = f"{url}/v1/videos/{pathlib.Path('video').read_text()}/comments?limit=100"
    stored = collections.Counter()
    cursor = ""
    for _ in range(1000):
        page = call(comments + cursor, token=token)
        stored.update(comment["text"] for comment in page["items"])
        if not page.get("next_cursor"):
            break
        cursor = f"&cursor={page['next_cursor']}"
    wrong = {text: stored[text] for text in acknowledged if stored[text] != 1}
    if wrong or not acknowledged:
        sys.exit(f"FAILED: of {len(acknowledged)} acknowledged comments, these are lost or doubled: {wrong}")
    print(f"  the site has all {len(acknowledged)} acknowledged comments")


if __name__ == "__main__":
    {"write": write, "check": check}[sys.argv[1]](sys.argv[2])
