#!/usr/bin/env python3
"""Checks that the memory, threads and open files of three nodes stop growing under a constant mixed load.

Each upload replaces an older video. Exits with 1 after growth or failed requests, and with 2 if the run was too short
to fill the caches. The data and the logs remain unless it passes.
"""
import argparse
import collections
import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import random
import shutil
import signal
import statistics
import sys
import tempfile
import threading
import time
import urllib.parse

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "clients"))
from cluster import ROOT, Cluster, free_port

NODES = range(3)
USERS = 6
VIDEOS_PER_USER = 30
SAMPLES = 240
# Each user uploads once in this time, and watches ten videos.
ROUND_SECONDS = 6
CLIPS = sorted((ROOT / "tests/fixtures").glob("clip?.mp4"))
WORDS = ["cats", "ocean", "space", "mountains", "travel", "music", "dance", "cooking", "garden", "winter"]
# The two caches in memory are far smaller than the tolerance, so it does not matter when they become full.
CACHE_BYTES = 1 << 20
MEDIA = "yin_media_cache_bytes"
BUFFER = "yin_state_write_buffer_bytes"
MEMORY = "process_resident_memory_bytes"
THREADS = "process_threads"
FILES = "process_open_fds"
CONFIG = f"""[raft]
snapshot_entries = 5000
keep_entries = 1000
[storage]
log_segment_bytes = {8 << 20}
media_cache_bytes = {2 * CACHE_BYTES}
"""


class Site(Cluster):
    """Three nodes with media jobs and admin ports."""

    def __init__(self, yin, work):
        self.admin_addresses = [f"127.0.0.1:{free_port()}" for _ in NODES]
        caches = f"--test-cache-bytes={CACHE_BYTES}"
        super().__init__(yin, work, len(NODES), CONFIG, flags=lambda node: [caches, "--admin-listen", self.admin_addresses[node]])
        self.addresses = [url.removeprefix("http://") for url in self.urls]

    def request(self, address, route, body=None, headers=None, length=None):
        """Returns the status, which is 0 after a network error, and the body or its first `length` bytes."""
        with contextlib.closing(http.client.HTTPConnection(address, timeout=60)) as connection:
            try:
                connection.request(*route.split(), body, headers or {})
                with connection.getresponse() as response:
                    return response.status, response.read(length)
            except (OSError, http.client.HTTPException) as error:
                return 0, str(error).encode()

    def sample(self, node):
        token = (self.work / f"node{node}/admin.token").read_text(encoding="utf-8").strip()
        status, text = self.request(self.admin_addresses[node], "GET /metrics", headers={"Authorization": f"Bearer {token}"})
        if status != 200:
            raise RuntimeError(f"node {node} has no metrics: {status} {text}")
        values = {it.split()[0].split("{")[0]: it.split()[-1] for it in text.decode().splitlines() if it}
        return {name: float(values[name]) for name in (MEMORY, THREADS, FILES, BUFFER, MEDIA)}


class User:
    def __init__(self, site, number):
        self.site = site
        self.random = random.Random(number)
        self.counts = collections.Counter()
        self.headers = {}
        self.videos = collections.deque()
        login = self.call("POST /v1/users", {"name": f"user{number}", "password": "a-long-password"})
        self.headers = {"Authorization": f"Bearer {json.loads(login)['token']}"}

    def call(self, route, body=None, content_type="application/json", length=None):
        """Returns the body, or None if the video has been deleted. Repeats a request that a node has put off."""
        headers = self.headers | {"Content-Type": content_type, "Idempotency-Key": self.random.randbytes(16).hex()}
        body = json.dumps(body) if isinstance(body, dict) else body
        for _ in range(30):
            status, response = self.site.request(self.random.choice(self.site.addresses), route, body, headers, length)
            self.counts["requests"] += 1
            # A cover that has been replaced redirects.
            if 200 <= status < 400:
                return response
            self.counts["not found" if status == 404 else "retries"] += 1
            if status == 404:
                return None
            if status not in (0, 429, 503):
                break
            time.sleep(1)
        raise RuntimeError(f"{route}: {status} {response}")

    def text(self, words):
        return " ".join(self.random.choices(WORDS, k=words))

    def upload(self):
        part = "--soak-boundary\r\nContent-Disposition: form-data; name="
        form = f'{part}"title"\r\n\r\n#{self.text(4)}\r\n{part}"file"; filename="clip"\r\n\r\n'.encode()
        form += self.random.choice(CLIPS).read_bytes() + b"\r\n--soak-boundary--\r\n"
        video = json.loads(self.call("POST /v1/videos", form, "multipart/form-data; boundary=soak-boundary"))["id"]
        # Long captions fill the write buffer, whose size is fixed, several times in an hour.
        for language in ("en", "de", "fr", "es"):
            cues = (f"00:00.{it:03} --> 00:00.{it + 2:03}\n{self.text(20)}" for it in range(0, 600, 2))
            self.call(f"PUT /v1/videos/{video}/captions/{language}", "\n\n".join(["WEBVTT", *cues]), "text/vtt")
        self.videos.append(video)
        self.counts["uploads"] += 1
        # Deletions begin before the limit, so that a short run has some.
        if len(self.videos) > VIDEOS_PER_USER or self.counts["uploads"] % 4 == 0:
            self.counts["deletions"] += self.call(f"DELETE /v1/videos/{self.videos.popleft()}") is not None

    def watch(self):
        source = self.random.choice(["feeds/for-you?", "feeds/latest?", "feeds/trending?", f"search/videos?q={self.text(1)}&"])
        for video in json.loads(self.call(f"GET /v1/{source}limit=10"))["items"]:
            # Some downloads are abandoned, like the event stream below.
            for url in (video["cover_url"], video["play_url"]):
                self.call(f"GET {urllib.parse.urlparse(url).path}", length=self.random.choice([None, None, 100]))
            self.call("POST /v1/views", {"views": [{"video_id": video["id"], "watched_ms": self.random.randrange(5000)}]})
            self.counts["views"] += 1
            self.call(f"{self.random.choice(['PUT', 'DELETE'])} /v1/videos/{video['id']}/like")
            if self.random.random() < 0.3:
                self.call(f"POST /v1/videos/{video['id']}/comments", {"text": self.text(12)})
                self.call(f"GET /v1/videos/{video['id']}/comments")
        self.call("GET /v1/events", length=0)

    def run(self, stop):
        due = time.monotonic() + self.random.uniform(0, ROUND_SECONDS)
        while not stop.wait(due - time.monotonic()):
            due = time.monotonic() + ROUND_SECONDS
            self.upload()
            self.watch()


def measure(site, minutes):
    """Returns the samples of each node, and the sums of the users' counts."""
    users = [User(site, it) for it in range(USERS)]
    stop = threading.Event()
    series = [[] for _ in NODES]
    print("minute", *["| memory MB, buffer MB, threads, files"] * len(NODES))
    with concurrent.futures.ThreadPoolExecutor(USERS) as pool, contextlib.ExitStack() as stack:
        stack.callback(stop.set)
        running = [pool.submit(it.run, stop) for it in users]
        began = time.monotonic()
        for step in range(1, SAMPLES + 1):
            minute = minutes * step / SAMPLES
            for failed in concurrent.futures.wait(running, began + 60 * minute - time.monotonic()).done:
                failed.result()
            # A late sample repeats the previous one, so that a slow machine does not prolong the run.
            is_late = step > 1 and time.monotonic() > began + 60 * (minute + minutes / SAMPLES)
            for node in NODES:
                series[node].append(series[node][-1] if is_late else site.sample(node))
            if step % 8 == 0:
                cells = (f"| {it[MEMORY] / 1e6:9.1f} {it[BUFFER] / 1e6:10.1f} {it[THREADS]:8.0f} {it[FILES]:6.0f}" for *_, it in series)
                print(f"{minute:6.1f}", *cells, flush=True)
    return series, sum((it.counts for it in users), collections.Counter())


def unfilled(samples):
    """Names the media cache unless it was half full in the first half, and the write buffer unless it was flushed."""
    half = samples[: SAMPLES // 2]
    if max(it[MEDIA] for it in half) < CACHE_BYTES:
        yield MEDIA
    if not any(after[BUFFER] < before[BUFFER] / 2 for before, after in zip(half, half[1:])):
        yield BUFFER


def grows(node, samples):
    """Compares the last two quarters. Memory falls with each flush, so its peaks count."""
    quarters = (samples[SAMPLES // 2 : -SAMPLES // 4], samples[-SAMPLES // 4 :])
    verdicts = []
    for name, summary in ((MEMORY, max), (THREADS, statistics.median), (FILES, statistics.median)):
        before, after = (summary(it[name] for it in quarter) for quarter in quarters)
        verdicts.append(after > (before * 1.05 if name == MEMORY else before + 4))
        print(f"node {node}: {name} {before:,.0f}, then {after:,.0f}{': GROWS' if verdicts[-1] else ''}")
    return any(verdicts)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--yin", required=True, type=os.path.abspath)
    parser.add_argument("--minutes", type=float, default=60)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    directory = pathlib.Path(tempfile.mkdtemp(prefix="soak-"))
    print(f"data and logs: {directory}")
    with Site(options.yin, directory) as site:
        series, counts = measure(site, options.minutes)
    print(", ".join(f"{count} {name}" for name, count in counts.items()))
    growing = [node for node in NODES if grows(node, series[node])]
    if counts["retries"] + counts["not found"] > counts["requests"] / 50:
        sys.exit("FAILED: more than 2% of the requests did not succeed")
    if names := sorted({name for samples in series for name in unfilled(samples)}):
        print(f"INCONCLUSIVE: not full after half of the run: {', '.join(names)}")
        sys.exit(2)
    if growing:
        sys.exit(f"FAILED: nodes {growing} keep growing")
    print("PASSED")
    shutil.rmtree(directory)


if __name__ == "__main__":
    main()
