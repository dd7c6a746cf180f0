#!/usr/bin/env python3
"""Tests learners at edge sites: behind Linux's own NAT, a firewall or a poor line. Needs root, nft and ffmpeg.

    unshare --net tests/clients/edge.py --yin PATH [--only CASE ...]

Each case has a cluster of its own. The logs of a failed case remain.
"""
import argparse
import concurrent.futures
import contextlib
import json
import random
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.parse
import urllib.request

from cluster import OPENER, TIMEOUT_S, Cluster, call, publish, register, until, v1, without_media_jobs
from network import Link, LongLink, Network, Policer, Throttle, require_own_namespace

READY_S = 10
GAP_S = 2
UDP_LOGGED_S = 15
# How long the leader is watched for a promotion. A reachable learner is promoted within a few seconds.
PROMOTION_S = 10
WARMING_RATIO = 1.3
LINE_BYTES_PER_S = 500_000
FIRST_BYTES = 250_000
PAGE = 20
# Half as long as release 0.12.0 takes. The usual time is 20 s, but it depends on which packets are lost.
LOSSY_JOIN_S = 45
NEIGHBOUR_SHARE = 0.25
POLICED_SHARE = 0.2
NO_WRITE_LIMITS = """[api.limits]
write_per_address = { per_second = 0, burst = 0 }
write_per_user = { per_second = 0, burst = 0 }
"""


@contextlib.contextmanager
def site(yin, work, voters, learners, config=""):
    """Yields a cluster in which only the voters run. The learners follow them in number, and share a zone."""

    def flags(node):
        return [*without_media_jobs(node), "--zone", "core" if node < voters else "shop"]

    count = voters + learners
    with Network(count) as network, Cluster(yin, work, count, config, network, flags, started=voters) as cluster:
        yield cluster


def join_behind_nat(cluster, node):
    """All such nodes have the same private address and port."""
    cluster.network.translate(node, cluster.network.new_public_address(node))
    # The default, which the node must replace by itself.
    cluster.cluster[node] = "127.0.0.1:7001"
    began = time.monotonic()
    cluster.spawn_node(node, *cluster.join_flags())
    cluster.wait_until_ready(node, READY_S)
    print(f"  node {node} is ready behind a NAT after {time.monotonic() - began:.1f} s")


def publish_videos(cluster, count):
    """Publishes distinct videos of more than 1 MB at node 0. Returns their paths, newest first."""
    login = register(cluster.urls[0], "author")
    source = f"color=gray:s=320x240:r=10:d={count},noise=alls=100:allf=t"
    subprocess.check_call([
        "ffmpeg", "-nostdin", "-v", "error", "-f", "lavfi", "-i", source, "-c:v", "libx264", "-preset", "ultrafast",
        "-qp", "8", "-g", "10", "-f", "segment", "-segment_time", "1", "-reset_timestamps", "1", cluster.work / "%d.mp4",
    ])
    paths = []
    for number in range(count):
        content = (cluster.work / f"{number}.mp4").read_bytes()
        assert len(content) > 1_000_000, len(content)
        video = publish(cluster.urls[0], login, f"video {number}", content)
        paths.insert(0, urllib.parse.urlsplit(video["play_url"]).path)
    return paths


def write_messages(cluster, megabytes, node=0):
    """Adds that much random text to the log, in writes of 2 kB at `node`."""
    sender = register(cluster.urls[0], "sender")
    recipient = register(cluster.urls[0], "recipient")

    def write(_number):
        text = "".join(chr(random.randrange(0x20000, 0x2A000)) for _ in range(500))
        url = f"{cluster.urls[node]}/douyin/message/action/"
        sent = call(url, "POST", token=sender["token"], to_user_id=recipient["user_id"], action_type=1, content=text)
        assert sent["status_code"] == 0, sent

    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        list(pool.map(write, range(round(megabytes * 500))))


def play(cluster, node, path):
    """Requests a video as a player does. Returns its first bytes, and the seconds until they arrived."""
    began = time.monotonic()
    request = urllib.request.Request(cluster.urls[node] + path, headers={"Range": "bytes=0-"})
    with OPENER.open(request, timeout=TIMEOUT_S) as response:
        content = response.read(FIRST_BYTES)
    assert len(content) == FIRST_BYTES, len(content)
    return content, time.monotonic() - began


def longest_gap(url, login, seconds=6):
    """Starts ten writes a second, and returns the longest time without a successful one."""

    def write(number):
        time.sleep(number / 10)
        with contextlib.suppress(OSError):
            v1(url, login, "PATCH", "/me", {"bio": f"{began} {number}"})
            ends.append(time.monotonic() - began)

    began = time.monotonic()
    ends = [0, seconds]
    with concurrent.futures.ThreadPoolExecutor(10 * seconds) as pool:
        list(pool.map(write, range(10 * seconds)))
    ends.sort()
    return max(later - earlier for earlier, later in zip(ends, ends[1:]))


def check_changes(cluster, node):
    login = register(cluster.urls[node], "ann")
    public = cluster.network.new_public_address(node)
    for change in ["address", "port"]:
        cluster.network.translate(node, public)
        gap = longest_gap(cluster.urls[node], login)
        print(f"  the gap after a change of the public {change} is {gap:.2f} s")
        assert gap <= GAP_S, f"the gap exceeds {GAP_S} s"


def private(yin, work):
    """A learner with only a private address joins, and survives changes of its public address and port."""
    with site(yin, work, voters=3, learners=1) as cluster:
        join_behind_nat(cluster, 3)
        # Each needs two packets. Some kernels corrupt such a batch when they translate it.
        write_messages(cluster, megabytes=0.02, node=3)
        check_changes(cluster, 3)


def moved(yin, work):
    """So does a learner whose advertised address was correct when it joined."""
    with site(yin, work, voters=3, learners=1) as cluster:
        cluster.start_node(3, *cluster.join_flags())
        check_changes(cluster, 3)


def floating(yin, work):
    """So does a learner whose voter advertises a second address, from which its kernel would not send."""
    with site(yin, work, voters=1, learners=1) as cluster:
        network = cluster.network
        second = network.new_public_address(0)
        network.run(0, "ip", "address", "add", second, "dev", f"tun{network.address(0)}")
        cluster.kill(0)
        cluster.cluster[0] = "0.0.0.0:7001"
        cluster.start_node(0, "--cluster-advertise", f"{second}:7001")
        cluster.cluster[0] = f"{second}:7001"
        join_behind_nat(cluster, 1)
        check_changes(cluster, 1)


def pair(yin, work):
    """Two learners that cannot reach each other play uncached videos. Only reachable nodes fill the missing votes."""
    with site(yin, work, voters=1, learners=4) as cluster:
        # Several, so that each learner is responsible for some in its zone.
        paths = publish_videos(cluster, 6)
        for node in [1, 2]:
            join_behind_nat(cluster, node)
        watched_until = time.monotonic() + PROMOTION_S
        times = []
        for path in paths:
            expected, _ = play(cluster, 0, path)
            for node in [1, 2]:
                content, seconds = play(cluster, node, path)
                assert content == expected, f"node {node} serves other bytes for {path}"
                times.append(seconds)
        print(f"  both play uncached videos, after at most {max(times):.2f} s")
        assert max(times) <= GAP_S, f"a video takes more than {GAP_S} s"
        while time.monotonic() < watched_until:
            assert len(cluster.status(0)["voters"]) == 1, "a learner behind a NAT was promoted"
            time.sleep(0.5)
        for node in [3, 4]:
            cluster.start_node(node, *cluster.join_flags())
        ids = [cluster.status(node)["node"] for node in range(5)]
        until("the reachable nodes to vote", lambda: set(cluster.status(0)["voters"]) == {ids[0], ids[3], ids[4]})
        assert set(cluster.status(0)["learners"]) == {ids[1], ids[2]}, "a learner behind a NAT is no longer a member"


def firewall(yin, work):
    """A node that gets no response to its UDP packets says so early."""

    def warnings():
        return [line for line in cluster.log(1).splitlines() if "UDP" in line and "WARN" in line.upper()]

    with site(yin, work, voters=1, learners=1) as cluster:
        cluster.network.links[1, 0] = Link(loss=1)
        began = time.monotonic()
        cluster.spawn_node(1, *cluster.join_flags())
        lines = until("a warning that names UDP", warnings, UDP_LOGGED_S)
        print(f"  after {time.monotonic() - began:.1f} s: {lines[0]}")


def narrow(yin, work):
    """On a line of 4 Mbit/s, warming a feed page hardly delays its first video."""
    rounds = [False, True] * 3
    times = {False: [], True: []}
    with site(yin, work, voters=1, learners=len(rounds)) as cluster:
        first = publish_videos(cluster, PAGE)[0]
        # A new learner for each round has an empty cache, and is alone in its zone.
        cluster.flags = lambda node: [*without_media_jobs(node), "--may-vote", "false", "--zone", f"shop{node}"]
        for node, requests_page in enumerate(rounds, 1):
            line = Throttle([LINE_BYTES_PER_S], queue_s=0.1)
            cluster.network.local_ports.add(urllib.parse.urlsplit(cluster.urls[node]).port)
            for remote in [None, 0]:
                cluster.network.links[remote, node] = Link(delay=0.03, throttle=line)
                cluster.network.links[node, remote] = Link(delay=0.03)
            cluster.start_node(node, *cluster.join_flags())
            if requests_page:
                page = call(f"{cluster.urls[node]}/douyin/feed/")["video_list"]
                assert len(page) == PAGE and first in page[0]["play_url"], json.dumps(page)
            times[requests_page].append(round(play(cluster, node, first)[1], 2))
            assert line.bytes > FIRST_BYTES, "the video did not cross the line"
            cluster.kill(node)
    ratio = statistics.median(times[True]) / statistics.median(times[False])
    print(f"  the first bytes take {times[True]} s after the page, and {times[False]} s without: {ratio:.2f} times")
    assert ratio <= WARMING_RATIO, f"the ratio exceeds {WARMING_RATIO}"


def lossy(yin, work):
    """A learner copies 5 MB over a link with a round trip of 240 ms that loses 15 % in each direction."""
    with site(yin, work, voters=1, learners=1, config=f'{NO_WRITE_LIMITS}[cluster]\nprofile = "wan"') as cluster:
        write_messages(cluster, megabytes=5)
        for link in [(0, 1), (1, 0)]:
            cluster.network.links[link] = LongLink(0.24, loss=0.15)
        cluster.spawn_node(1, *cluster.join_flags())
        began = time.monotonic()
        cluster.wait_until_ready(1, 3 * TIMEOUT_S)
        seconds = time.monotonic() - began
        sent = cluster.network.links[0, 1].throttle.bytes
        print(f"  ready after {seconds:.1f} s, and {sent / 1e6:.1f} MB on the link")
        assert sent > 5e6, "the data did not cross the link"
        assert seconds <= LOSSY_JOIN_S, f"the join exceeds {LOSSY_JOIN_S} s"


def policed(yin, work):
    """A learner copies 5 MB through a policer of 4 Mbit/s with a round trip of 40 ms, which drops at most a fifth."""
    with site(yin, work, voters=1, learners=1, config=NO_WRITE_LIMITS) as cluster:
        write_messages(cluster, megabytes=5)
        policer = Policer(LINE_BYTES_PER_S, burst_s=0.1)
        cluster.network.links[0, 1] = Link(delay=0.02, throttle=policer)
        cluster.network.links[1, 0] = Link(delay=0.02)
        cluster.spawn_node(1, *cluster.join_flags())
        began = time.monotonic()
        cluster.wait_until_ready(1, 3 * TIMEOUT_S)
        share = policer.dropped / policer.offered
        print(f"  ready after {time.monotonic() - began:.1f} s; {share:.1%} of {policer.offered} packets were dropped")
        assert policer.offered - policer.dropped > 5e6 / 1500, "the data did not cross the link"
        assert share <= POLICED_SHARE, f"that is more than {POLICED_SHARE:.0%}"


def neighbour(yin, work):
    """While a learner copies the log over a line of 4 Mbit/s, a download with CUBIC keeps a quarter of that line."""
    with site(yin, work, voters=1, learners=1, config=NO_WRITE_LIMITS) as cluster, contextlib.ExitStack() as stack:
        write_messages(cluster, megabytes=10)
        network = cluster.network
        line = Throttle([LINE_BYTES_PER_S], queue_s=0.1)
        for local in [None, 1]:
            network.links[0, local] = Link(delay=0.03, throttle=line)
            network.links[local, 0] = Link(delay=0.03)
        network.set_congestion_control(0, "cubic")
        listener = stack.enter_context(socket.create_server((network.address(None), 0)))
        listener.settimeout(TIMEOUT_S)
        script = "exec cat /dev/zero >/dev/tcp/%s/%d 2>/dev/null" % listener.getsockname()
        sender = stack.enter_context(subprocess.Popen([*network.enter(0), "bash", "-c", script]))
        stack.callback(sender.kill)
        cluster.spawn_node(1, *cluster.join_flags())
        download = stack.enter_context(listener.accept()[0])
        download.settimeout(TIMEOUT_S)
        joined = stack.enter_context(concurrent.futures.ThreadPoolExecutor()).submit(
            cluster.wait_until_ready, 1, 3 * TIMEOUT_S
        )
        # The download runs only once the copy does: until it is read, flow control stops it.
        until("the copy to begin", lambda: line.bytes > 1e6)
        began = time.monotonic()
        received = 0
        while not joined.done():
            received += len(download.recv(1 << 16))
        joined.result()
        seconds = time.monotonic() - began
        share = received / seconds / LINE_BYTES_PER_S
        print(f"  the download keeps {share:.0%} of the line during {seconds:.0f} s")
        assert share >= NEIGHBOUR_SHARE, f"that is less than {NEIGHBOUR_SHARE:.0%}"


def main():
    functions = [private, moved, floating, pair, firewall, narrow, lossy, policed, neighbour]
    cases = {case.__name__: case for case in functions}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--yin", required=True)
    parser.add_argument("--only", nargs="+", choices=cases, default=cases)
    options = parser.parse_args()
    require_own_namespace()
    has_failed = False
    for name in options.only:
        work = tempfile.mkdtemp(prefix=f"edge-{name}-")
        try:
            cases[name](options.yin, work)
        except (AssertionError, OSError, SystemExit) as error:
            has_failed = True
            print(f"FAILED {name}: {error}; see {work}", flush=True)
        else:
            shutil.rmtree(work)
            print(f"passed {name}", flush=True)
    sys.exit(int(has_failed))


if __name__ == "__main__":
    main()
