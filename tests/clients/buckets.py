#!/usr/bin/env python3
"""Moves a site of three nodes from MinIO to Garage with the commands in docs/guides/buckets.md, makes the usual
mistakes on the way, and then fills the bucket to its quota.

    tests/clients/buckets.py --yin PATH

The servers and rclone are installed once, with micromamba."""
import argparse
import json
import re
import signal
import time
import urllib.error
import urllib.request

from cluster import CLIP, OPENER, ROOT, TIMEOUT_S, Cluster, large_clip, publish, register, until, v1, work_folder
from s3_servers import Garage, Minio, run

NODES = range(3)
# A mistake must be reported this soon after the node's start.
REPORTED_WITHIN_S = 30
MANUAL = (ROOT / "docs/guides/buckets.md").read_text()
OUTDATED = "wrong bucket or an outdated copy"


class Site(Cluster):
    """Begins with `yin up` and `yin bucket move`, so that node 0 has a `videos.json`."""

    def __init__(self, yin, work, old, new):
        # Without the media cache, every play reaches the bucket.
        super().__init__(yin, work, len(NODES), "[storage]\nmedia_cache_bytes = 0\n")
        self.old = old
        self.new = new
        self.videos = {}
        self.login = None
        self.spawned = None

    def start_all(self):
        self.start_node(0)
        self.admin("config set registration open", 0)
        for quota in ["uploads_per_day", "new_account_actions_per_day"]:
            self.admin(f"config set quota.{quota} 0", 0)
        self.login = register(self.urls[0], "ann")
        self.upload(0, large_clip())
        self.environment |= self.old.settings()
        self.admin("bucket move", 0)
        for node in NODES[1:]:
            self.start_node(node, *self.join_flags())
        until("three voters", lambda: len(self.status(0)["voters"]) == 3)

    def spawn_node(self, node, *flags):
        self.spawned = time.monotonic()
        self.start(f"node{node}", "up", "--config", self.config, "--data", self.work / f"node{node}",
                   "--http-listen", self.urls[node].removeprefix("http://"), "--cluster-listen", self.cluster[node],
                   *self.flags(node), *flags)

    def shut_down(self, nodes):
        for node in nodes:
            if f"node{node}" in self.processes:
                self.kill(node, signal.SIGTERM)

    def restart(self, nodes, settings):
        self.shut_down(nodes)
        self.environment |= settings
        for node in nodes:
            self.spawn_node(node)
        for node in nodes:
            self.wait_until_ready(node)

    def with_role(self, is_leader):
        def found():
            return [node for node in NODES if (self.status(node)["role"] == "leader") == is_leader]
        return until("a node with that role", found)[0]

    def rclone(self, words):
        remotes = self.old.remote("OLD") | self.new.remote("NEW") | {"HOME": str(self.work)}
        return run(self.old.tools / "rclone", *words.split(), env=remotes)

    def copy_by_the_manual(self):
        commands = re.findall(r"^ *rclone (sync .*)$", MANUAL, re.MULTILINE)
        assert len(commands) == 2, commands
        for command in commands:
            self.rclone(command)

    def upload(self, node, content):
        """Returns the video's id, or None if the bucket is unavailable."""
        try:
            video = publish(self.urls[node], self.login, "a video", content)
        except urllib.error.HTTPError as error:
            assert error.code == 503, error.read()
            return None
        self.videos[video["id"]] = content
        return video["id"]

    def tus(self, node, method, path, headers, body=None):
        headers |= {"Authorization": f"Bearer {self.login['token']}", "Tus-Resumable": "1.0.0"}
        if body:
            headers["Content-Type"] = "application/offset+octet-stream"
        request = urllib.request.Request(f"{self.urls[node]}/v1/{path}", body, headers, method=method)
        with OPENER.open(request, timeout=TIMEOUT_S) as response:
            return response.headers

    def play_all(self, node):
        for video, content in self.videos.items():
            url = v1(self.urls[node], self.login, "GET", f"/videos/{video}")["play_url"]
            with OPENER.open(url, timeout=TIMEOUT_S) as response:
                assert response.read() == content, url

    def warning(self, node, words):
        def found():
            return [it for it in self.status(node)["warnings"] if words in it]
        return until(f"node {node} to warn of {words!r}", found)[0]

    def reports(self, mistake, node, words):
        warning = self.warning(node, words)
        elapsed_s = time.monotonic() - self.spawned
        print(f"buckets: {mistake}: reported {elapsed_s:.1f} s after the start\n    {warning}")
        assert elapsed_s < REPORTED_WITHIN_S

    def until_healthy(self):
        def is_healthy():
            if warnings := [it for node in NODES for it in self.status(node)["warnings"]]:
                raise ValueError(warnings)
            return True
        until("all warnings to end", is_healthy)


def wrong_buckets(site):
    """Node 0 alone is restarted with another bucket."""
    other = site.new.settings("other")
    site.restart([0], other)
    site.reports("an empty bucket", 0, OUTDATED)
    assert f'"other" at {site.new.endpoint}' in site.admin("status", 0)
    assert site.upload(0, CLIP) is None
    site.warning(1, "accepts no uploads")
    site.rclone("sync OLD:yin NEW:other")

    video = site.upload(1, CLIP)
    v1(site.urls[1], site.login, "PATCH", f"/videos/{video}", {"audience": "private"})
    site.restart([0], other)
    site.reports("a copy without the latest, private video", 0, OUTDATED)

    site.rclone("sync OLD:yin NEW:other")
    site.restart([0], other)
    site.reports("a complete copy on only one node", 0, "lacks the site's latest mark")
    assert site.upload(0, CLIP) is None

    for name, value, words in [("REGION", "us-east-1", 'set s3.region = "garage"'),
                               ("ACCESS_KEY", "GK" + "0" * 24, "does not know the access key"),
                               ("SECRET_KEY", "0" * 64, "secret key does not match")]:
        site.restart([0], other | {f"YIN_S3_{name}": value})
        site.reports(f"a wrong YIN_S3_{name}", 0, words)
    site.restart([0], site.old.settings())
    site.until_healthy()


def rules(site, server, is_versioned):
    prefix = f"{site.status(0)['cluster_id']}/v/"
    server.request("PUT", "/yin?lifecycle=", "<LifecycleConfiguration><Rule><ID>tidy</ID><Status>Enabled</Status>"
                   f"<Filter><Prefix>{prefix}</Prefix></Filter><Expiration><Days>30</Days></Expiration>"
                   "</Rule></LifecycleConfiguration>")
    site.restart([0], server.settings())
    site.reports(f"an expiration rule in {server.name}", 0, "will delete videos")
    server.request("DELETE", "/yin?lifecycle=")
    site.until_healthy()
    assert ("retains deleted files" in site.admin("status", 0)) == is_versioned


def move(site):
    site.admin("config set backup.to s3://backups/site", 0)
    until("the first backup", lambda: site.status(0)["backup"])
    site.copy_by_the_manual()
    assert site.upload(2, CLIP)
    content = large_clip()
    half = len(content) // 2
    upload = site.tus(0, "POST", "uploads", {"Upload-Length": len(content)})["Location"]
    site.tus(0, "PATCH", upload, {"Upload-Offset": 0}, content[:half])

    site.shut_down(NODES)
    site.copy_by_the_manual()
    site.old.stop()
    site.restart(NODES, site.new.settings())

    site.tus(1, "PATCH", upload, {"Upload-Offset": half}, content[half:])
    body = {"upload_id": upload.split("/")[-1], "title": "resumed"}
    video = v1(site.urls[1], site.login, "POST", "/videos", body, {"Content-Type": "application/json"})
    site.videos[video["id"]] = content
    for node in NODES:
        site.play_all(node)
        verified = site.admin("verify --blobs --hashes", node)
        assert site.new.endpoint in verified and f"all {2 * len(site.videos)} videos" in verified, verified
    print(f"buckets: after the move, without MinIO:\n{verified}", end="")
    site.until_healthy()
    site.admin("backup", 0)
    print(site.admin("backup list", 0), end="")
    site.admin("restore --from s3://backups/site --with-blobs --s3-bucket other", "-restored")
    assert site.rclone("lsf -R --include /*/v/** --files-only NEW:other").count("\n") == len(site.videos)


def outdated_mark(site):
    """Such a mark is one that the state no longer has."""
    site.new.request("PUT", f"/yin/{site.status(0)['cluster_id']}/m/{'0' * 32}")
    site.restart(NODES, site.new.settings())
    site.reports("a copy with an outdated mark", site.with_role(is_leader=True), "the bucket is a copy")
    site.admin("bucket claim --force", site.with_role(is_leader=False))
    site.until_healthy()


def quota(site, what, option, total, room, has_backups=False):
    """Sets the quota to the bucket's `total` plus `room`. Only a follower receives uploads."""
    node = site.with_role(is_leader=False)
    videos = [site.upload(node, large_clip()) for _ in range(3)]
    used = json.loads(site.rclone("size --json NEW:yin"))[total]
    site.new.admin(f"bucket set-quotas yin {option} {used + room}")
    assert site.upload(node, large_clip()) is None
    warning = site.warning(node, "quota is reached")
    site.play_all(node)
    began = time.monotonic()
    for video in videos:
        v1(site.urls[node], site.login, "DELETE", f"/videos/{video}")
        del site.videos[video]
    if has_backups:
        # The backup must be from a later second than the purge of the videos.
        until("room after a backup", lambda: site.admin("backup --keep 1", node) and site.upload(node, CLIP))
    site.until_healthy()
    assert site.upload(node, large_clip())
    print(f"buckets: {what}: healthy and uploading {time.monotonic() - began:.1f} s after the deletions\n    {warning}")
    site.new.admin(f"bucket set-quotas yin {option} none")


def check(site):
    wrong_buckets(site)
    rules(site, site.old, is_versioned=True)
    move(site)
    rules(site, site.new, is_versioned=False)
    outdated_mark(site)
    quota(site, "over the quota, with backups", "--max-size", "bytes", -(1 << 20), has_backups=True)
    site.admin("config set backup.to --default", 0)
    site.admin("backup forget --to s3://backups/site", 0)
    quota(site, "over the quota", "--max-size", "bytes", -(1 << 20))
    quota(site, "room for no video", "--max-size", "bytes", 1 << 20)
    quota(site, "too many objects", "--max-objects", "count", -1)
    site.admin("verify --blobs --hashes", 0)


def main():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--yin", default="yin", help="the binary")
    yin = arguments.parse_args().yin
    with work_folder() as work, Minio(work) as old, Garage(work) as new:
        old.admin("version enable minio/yin")
        with Site(yin, work, old, new) as site:
            check(site)
    print("buckets: passed")


if __name__ == "__main__":
    main()
