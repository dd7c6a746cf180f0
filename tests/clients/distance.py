#!/usr/bin/env python3
"""Tests what depends on real latency, with a node and a client in each of three zones. Needs root and curl.

    unshare --net tests/clients/distance.py --yin PATH
"""
import argparse
import concurrent.futures
import itertools
import json
import statistics
import subprocess
import tempfile
import time

from cluster import TIMEOUT_S, Cluster, register, until, v1
from network import Link, Network, require_own_namespace

# Host N is the node of zone N, and host N + 3 its client.
ZONES = range(3)
HOSTS = range(6)
ROUND_TRIPS_S = [
    [0, 0.04, 0.18],
    [0.04, 0, 0.12],
    [0.18, 0.12, 0],
]
FAR = 2
NOISE_S = 0.01
CONFIG = """[cluster]
profile = "wan"
[api.password]
memory_kib = 64
passes = 1
[api.limits]
register_per_address = { per_second = 0, burst = 0 }
write_per_address = { per_second = 0, burst = 0 }
write_per_user = { per_second = 0, burst = 0 }
"""


def connect(network, loss=0, isolated=None):
    for source, destination in itertools.permutations(HOSTS, 2):
        delay = ROUND_TRIPS_S[source % 3][destination % 3] / 2
        network.links[source, destination] = Link(delay, loss=1 if isolated in (source, destination) else loss)


def seconds(function, *arguments):
    began = time.monotonic()
    function(*arguments)
    return time.monotonic() - began


def write(cluster, node, users):
    sender, recipient = users
    v1(cluster.urls[node], sender, "POST", f"/conversations/{recipient['user_id']}/messages", {"text": "x" * 500})


def switching_nodes_is_cheap(cluster):
    """The first read takes one round trip to the leader, and a short one from there. Later reads take none."""
    to_leader = ROUND_TRIPS_S[FAR][0]

    def read(node, user):
        return seconds(v1, cluster.urls[node], user, "GET", "/me")

    times = []
    local_times = []
    # Beforehand, because a read directly after a write also waits until the far node has applied that write.
    users = [register(cluster.urls[1], f"user{number}") for number in range(9)]
    for user in users:
        read(1, user)
        times.append(read(FAR, user))
        # The session lease moves a second after the previous node's request.
        until("a local read", lambda: read(FAR, user) < to_leader)
        local_times.append(read(FAR, user))
    allowed = to_leader + ROUND_TRIPS_S[0][1] + statistics.median(local_times) + NOISE_S
    assert statistics.median(times) <= allowed, (times, allowed)
    print(f"the first read after switching nodes takes {statistics.median(times):.3f} s")


def unreliable_links_cause_no_election(cluster, users):
    term = cluster.status(0)["term"]
    connect(cluster.network, loss=0.01)
    end = time.monotonic() + 20

    def keep_writing():
        while time.monotonic() < end:
            write(cluster, 0, users)

    late = 0
    with concurrent.futures.ThreadPoolExecutor(24) as pool:
        writers = [pool.submit(keep_writing) for _ in range(24)]
        while time.monotonic() < end:
            committed = cluster.status(0)["committed_index"]
            time.sleep(2)
            late += cluster.status(FAR)["applied_index"] < committed
        for writer in writers:
            writer.result()
    assert late <= 1, f"the far node was more than 2 s behind in {late} checks"
    for isolated in [1, None] * 5:
        connect(cluster.network, isolated=isolated)
        time.sleep(1.5)
    assert cluster.status(0)["term"] == term, "there was an election"
    print("the far node keeps up with 1% packet loss; neither that nor a flapping follower causes an election")


def leadership_follows_the_writes(cluster, users):
    def latency():
        return statistics.median(seconds(write, cluster, FAR, users) for _ in range(9))

    def has_moved():
        latency()
        return cluster.status(FAR)["role"] == "leader"

    before = latency()
    until("leadership to move", has_moved)
    after = latency()
    # The round trips fall from 220 to 120 ms.
    assert after < before * 2 / 3, (before, after)
    print(f"a write in the far zone takes {before:.3f} s, and {after:.3f} s after leadership has moved")


def clients_get_the_nearest_node(cluster):
    """The clients report nothing, so the nodes must measure their connections."""

    def recommended(zone, node):
        curl = ["curl", "--silent", "--noproxy", "*", "--max-time", str(TIMEOUT_S), f"{cluster.urls[node]}/edge/nearest"]
        return json.loads(subprocess.check_output(cluster.network.enter(zone + 3) + curl))["nodes"][0]["url"]

    def expect(nodes):
        for zone in ZONES:
            best = cluster.urls[min(nodes, key=lambda node: ROUND_TRIPS_S[zone][node])]
            until(f"{best} in zone {zone}", lambda: {recommended(zone, node) for node in nodes} == {best})

    expect(ZONES)
    cluster.kill(1)
    expect([0, FAR])
    cluster.start_node(1)
    expect(ZONES)
    print("all nodes recommend the nearest one, also after a failure and a restart")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--yin", required=True)
    yin = parser.parse_args().yin
    require_own_namespace()
    with tempfile.TemporaryDirectory() as work, Network(len(HOSTS)) as network:
        # Before the start, because nodes remember their shortest round trips for minutes.
        connect(network)
        with Cluster(yin, work, len(ZONES), CONFIG, network, lambda node: ["--zone", f"zone{node}"]) as cluster:
            users = [register(cluster.urls[0], name) for name in ["ann", "bob"]]
            assert cluster.status(0)["role"] == "leader", "there was an election"
            unreliable_links_cause_no_election(cluster, users)
            switching_nodes_is_cheap(cluster)
            leadership_follows_the_writes(cluster, users)
            clients_get_the_nearest_node(cluster)


if __name__ == "__main__":
    main()
