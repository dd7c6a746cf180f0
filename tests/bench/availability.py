#!/usr/bin/env python3
"""Measures how long faults interrupt writes, in two builds of yin and in etcd at the same time. Needs root and strace.

Each system has three nodes, each in a network namespace. This process routes their packets, and sends every node a
write of 1.4 kB five times a second. A gap is the longest time between two successful writes at one node; the node that
led before the fault does not count, unless the fault affects all nodes. With `flap`, the voters are 40 ms apart, and a
learner is 500 ms from them; with `flap-lossy`, all links also lose 1 % of their packets. On long links, etcd runs with
both BBR and CUBIC, and latencies are given in round trips.

Run it in a new network namespace, as `make bench NAME=availability` does.
"""
import argparse
import asyncio
import base64
import contextlib
import dataclasses
import itertools
import json
import os
import pathlib
import random
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from urllib.parse import urlencode, urlsplit

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "clients"))
from cluster import Cluster, Loopback, Servers, register
from network import Link, LongLink, Network, Throttle, require_own_namespace


@dataclasses.dataclass
class LongPath:
    """Long links that begin to lose packets. Round trips are in seconds, without jitter."""

    round_trip_before: float
    round_trip: float
    loss: float
    # If set, only this node's links are long, only packets to it are lost, and only its writes count.
    far_node: int | None = None

    def links(self, is_faulty):
        links = {}
        for source, destination in LINKS:
            if self.far_node in (None, source, destination):
                round_trip = self.round_trip if is_faulty else self.round_trip_before
                is_lossy = is_faulty and self.far_node in (None, destination)
                links[source, destination] = LongLink(round_trip, self.loss if is_lossy else 0)
        return links


LONG_PATHS = {
    "long-5": LongPath(0.24, 0.24, loss=0.05),
    "long-15": LongPath(0.24, 0.24, loss=0.15),
    "far-node": LongPath(0.22, 0.22, loss=0.15, far_node=2),
    "longer-route": LongPath(0.2, 0.32, loss=0.1, far_node=2),
}
# How long writes are measured in each round of a fault.
SECONDS = {
    "kill": 4,
    "slow-disks-kill": 12,
    "throttle": 12,
    "cut-from-leader": 12,
    "reconnect": 6,
    "kill-wan": 12,
    "stop": 2,
    "flap": 12,
    "flap-lossy": 12,
    "mtu": 8,
    "mtu-wan": 8,
    "path-mtu": 8,
    "stalls": 60,
    "load": 60,
    "loss": 600,
    "long-5": 180,
    "long-15": 180,
    "far-node": 60,
    "longer-route": 30,
}
# These affect all nodes alike and have one round.
CONTINUOUS = ["stalls", "load", "loss", "mtu", "mtu-wan", "path-mtu"]
ROUNDS = {"stop": 20, "flap": 8, "flap-lossy": 8}
# The loss of all links, also before the leader's flap.
FLAP_LOSS = {"flap": 0, "flap-lossy": 0.01}
WITHOUT_ETCD = [*FLAP_LOSS, "load"]
NODES = range(3)
LINKS = list(itertools.permutations(NODES, 2))
FLAP_SECONDS = 0.2
LOW_MTU = 1280
WRITERS_PER_NODE = 64
WRITE_TIMEOUT = 5
TEXT = "音" * 466
SLOW_SYNCS = ["strace", "-f", "-qq", "-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:delay_enter=350ms"]
LIMITS = ["write_per_address", "write_per_user"]


async def http(server, path, body=None):
    """Returns the JSON response to a GET, or to a POST of `body`; None after any failure.

    `server` is a URL, or the `Path` of a Unix socket.
    """

    async def exchange():
        if isinstance(server, pathlib.Path):
            reader, writer = await asyncio.open_unix_connection(server)
        else:
            url = urlsplit(server)
            reader, writer = await asyncio.open_connection(url.hostname, url.port)
        with contextlib.closing(writer):
            method, content = ("GET", "") if body is None else ("POST", body)
            writer.write(f"{method} {path} HTTP/1.0\r\nHost: bench\r\nContent-Length: {len(content)}\r\n".encode())
            writer.write(f"Content-Type: application/x-www-form-urlencoded\r\n\r\n{content}".encode())
            head, _, response = (await reader.read()).partition(b"\r\n\r\n")
            return json.loads(response) if head[9:12] == b"200" else None

    try:
        return await asyncio.wait_for(exchange(), WRITE_TIMEOUT)
    except (OSError, ValueError, asyncio.TimeoutError):
        return None


async def until(what, condition):
    deadline = time.monotonic() + 120
    while not (result := await condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out waiting for {what}")
        await asyncio.sleep(0.2)
    return result


class SlowUplink(Throttle):
    """Drops a packet that would take half a second to leave. A small one may pass where a large one does not."""

    RATE = 16_000

    def __init__(self):
        super().__init__([self.RATE], queue_s=0.5)

    def has_room(self, size, now):
        busy_until = self.queue[-1][0] if self.queue else now
        return (busy_until - now) * self.RATE + size < self.capacity


class Tunnel(Link):
    """Drops packets above its MTU, without an ICMP error."""

    def arrival(self, size):
        return super().arrival(size) if size <= LOW_MTU else None


class Yin(Cluster):
    def __init__(self, program, work, network, is_wan, count):
        config = f'[cluster]\nprofile = "{"wan" if is_wan else "lan"}"\n[api.limits]\n'
        config += "".join(f"{limit} = {{ per_second = 0, burst = 0 }}\n" for limit in LIMITS)
        super().__init__(program, work, count, config, network, started=min(count, len(NODES)))
        self.users = []

    def start_all(self):
        super().start_all()
        # A learner that joined earlier could become a voter.
        for node in range(self.started, len(self.urls)):
            self.start_node(node, *self.join_flags())
        self.users = [register(url, f"user{node}") for node, url in enumerate(self.urls)]

    async def state(self, node):
        is_ready = await http(self.urls[node], "/readyz")
        state = is_ready and await http(self.work / f"node{node}/admin.sock", "/status")
        return state and state["role"] != "learner" and (state["role"] == "leader", state["term"])

    async def write(self, node):
        token = self.users[node]["token"]
        recipient = self.users[(node + 1) % 3]["user_id"]
        form = urlencode({"token": token, "to_user_id": recipient, "action_type": 1, "content": TEXT})
        response = await http(self.urls[node], "/douyin/message/action/", form)
        return response and response["status_code"] == 0


class Etcd(Servers):
    def __init__(self, program, work, network, is_wan, count):
        super().__init__(program, work, network)
        self.timing = ["--heartbeat-interval", "250", "--election-timeout", "2500"] if is_wan else []
        self.urls = [f"http://{network.address(node)}:2379" for node in range(count)]
        self.peers = [f"http://{network.address(node)}:2380" for node in range(count)]

    def start_all(self):
        for node in NODES:
            self.start_node(node)

    def start_node(self, node):
        name = f"node{node}"
        members = ",".join(f"node{peer}={self.peers[peer]}" for peer in NODES)
        self.start(
            name, "--name", name, "--data-dir", self.work / name, "--pre-vote", *self.timing,
            "--initial-cluster", members,
            "--listen-peer-urls", self.peers[node], "--initial-advertise-peer-urls", self.peers[node],
            "--listen-client-urls", self.urls[node], "--advertise-client-urls", self.urls[node],
            host=node,
        )

    async def state(self, node):
        state = await http(self.urls[node], "/v3/maintenance/status", "{}")
        return state and "leader" in state and (state["leader"] == state["header"]["member_id"], int(state["raftTerm"]))

    async def write(self, node):
        body = json.dumps({"key": "a2V5", "value": base64.b64encode(TEXT.encode()).decode()})
        return await http(self.urls[node], "/v3/kv/put", body)


async def leadership(cluster):
    """Returns the leader and its term, once all nodes are ready."""

    async def find():
        states = [await cluster.state(node) for node in NODES]
        leaders = [(node, state[1]) for node, state in zip(NODES, states) if state and state[0]]
        return leaders[0] if all(states) and len(leaders) == 1 else None

    return await until("a leader", find)


async def load(cluster, seconds, rate=5):
    """Sends each node `rate` writes a second. Returns (node, start, end, success) for each, in seconds from now."""
    began = time.monotonic()
    count = len(cluster.urls)

    async def write(node, start):
        await asyncio.sleep(start)
        succeeded = await cluster.write(node)
        return node, start, time.monotonic() - began, bool(succeeded)

    numbers = range(seconds * rate * count)
    return await asyncio.gather(*(write(number % count, number / rate / count) for number in numbers))


async def full_load(cluster, seconds):
    """Like `load`, but each of many writers sends its next write as soon as it has a response."""
    began = time.monotonic()
    writes = []

    async def keep_writing(node):
        while (start := time.monotonic() - began) < seconds:
            succeeded = await cluster.write(node)
            writes.append((node, start, time.monotonic() - began, bool(succeeded)))

    await asyncio.gather(*(keep_writing(node) for node in NODES for _ in range(WRITERS_PER_NODE)))
    return writes


async def flap(network, leader, seconds):
    """Cuts and restores the leader's links in turn."""
    healthy = network.links
    cut = healthy | {link: Link(loss=1) for link in healthy if leader in link}
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        for links in (cut, healthy):
            network.links = links
            await asyncio.sleep(FLAP_SECONDS)


async def stall(process, seconds):
    """Lets a process run for 150 ms on average, and stops it for up to 0.6 s, in turn."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        await asyncio.sleep(random.uniform(0, 0.3))
        process.send_signal(signal.SIGSTOP)
        await asyncio.sleep(random.uniform(0, 0.6))
        process.send_signal(signal.SIGCONT)


@contextlib.asynccontextmanager
async def injected(cluster, fault, leader, seconds):
    """Keeps a fault active for a block that takes `seconds`."""
    network = cluster.network
    healthy = network.links
    followers = [node for node in NODES if node != leader]
    tracers = []
    background = []
    if fault == "slow-disks-kill":
        for node in followers:
            pid = cluster.processes[f"node{node}"].pid
            tracers.append(subprocess.Popen([*SLOW_SYNCS, "-o", os.devnull, "-p", str(pid)]))
        await load(cluster, 1)
    if "kill" in fault:
        cluster.kill(leader)
    elif fault == "stop":
        background = [asyncio.to_thread(cluster.kill, leader, signal.SIGTERM)]
    elif fault == "throttle":
        network.links = {(leader, node): Link(throttle=SlowUplink()) for node in followers}
    elif fault == "cut-from-leader":
        network.links = {link: Link(loss=1) for link in LINKS if leader in link and followers[0] in link}
    elif fault == "reconnect":
        network.links = {link: Link(loss=1) for link in LINKS if followers[0] in link}
        background = [asyncio.ensure_future(load(cluster, 8))]
        # With a fixed time, every round would end at the same point between two attempts to connect.
        await asyncio.sleep(random.uniform(8, 10))
        network.links = healthy
    elif fault in ("mtu", "mtu-wan"):
        for node in NODES:
            network.run(node, "ip", "link", "set", f"tun{network.address(node)}", "mtu", str(LOW_MTU))
    elif fault == "path-mtu":
        network.links = {link: Tunnel() for link in LINKS}
    elif fault == "loss":
        network.links = {link: Link(jitter=0.04, loss=0.05) for link in LINKS}
    elif fault in FLAP_LOSS:
        background = [flap(network, leader, seconds)]
    elif fault == "stalls":
        background = [stall(cluster.processes[f"node{node}"], seconds) for node in NODES]
    running = asyncio.gather(*background)
    yield
    if fault == "stop":
        state = await cluster.state(leader)
        assert not (state and state[0]), "the measurement ended before the handover"
    await running
    network.links = healthy
    for tracer in tracers:
        tracer.terminate()
        await asyncio.to_thread(tracer.wait)
    if "kill" in fault or fault == "stop":
        await asyncio.to_thread(cluster.start_node, leader)


async def measure(cluster, fault, seconds):
    """Returns the longest gap, whether each write sent after 5 s failed, and the number of new terms."""

    # Voters back off if a successor becomes slow within 20 probes, so the rounds would not be independent.
    healthy_seconds = 12 if fault in FLAP_LOSS else 2

    # A write at the far learner takes up to two of its round trips.
    latency_max = 2 if fault in FLAP_LOSS else 1

    async def is_healthy():
        writes = await load(cluster, healthy_seconds)
        return all(succeeded and end - start < latency_max for _, start, end, succeeded in writes)

    await until("fast writes at all nodes", is_healthy)
    leader, term = await leadership(cluster)
    judged = [node for node in range(len(cluster.urls)) if node != leader or fault in CONTINUOUS]
    async with injected(cluster, fault, leader, seconds):
        if fault == "load":
            writes = await full_load(cluster, seconds)
        else:
            # The gap of a planned stop is shorter than the usual interval between writes.
            writes = await load(cluster, seconds, rate=25 if fault == "stop" else 5)
    gaps = []
    for node in judged:
        ends = sorted([0, seconds, *(end for at, _, end, succeeded in writes if at == node and succeeded)])
        gaps += [later - earlier for earlier, later in zip(ends, ends[1:])]
    failed = [not succeeded for node, start, _, succeeded in writes if node in judged and start >= 5]
    return max(gaps), failed, (await leadership(cluster))[1] - term


async def measure_rounds(cluster, fault, seconds, rounds):
    """Returns a summary of the rounds of one fault."""
    gaps, failed, terms = zip(*[await measure(cluster, fault, seconds) for _ in range(rounds)])
    late = list(itertools.chain(*failed))
    return (f"gap {statistics.median(gaps):5.2f} s ({min(gaps):.2f} to {max(gaps):.2f}), "
            f"{sum(late)} of {len(late)} late writes failed, {sum(terms)} new terms")


async def measure_long_path(cluster, path, seconds):
    """Returns a summary of the writes on a `LongPath`. The latencies are those of the successful ones."""

    async def has_near_leader():
        leader, _ = await leadership(cluster)
        if leader == path.far_node:
            await asyncio.to_thread(cluster.kill, leader, signal.SIGTERM)
            await asyncio.to_thread(cluster.start_node, leader)
        return leader != path.far_node

    async def is_healthy():
        return all(succeeded for *_, succeeded in await load(cluster, 5))

    await until("a leader other than the far node", has_near_leader)
    await until("writes at all nodes", is_healthy)
    _, term = await leadership(cluster)
    cluster.network.links = path.links(is_faulty=True)
    writes = [write for write in await load(cluster, seconds) if path.far_node in (None, write[0])]
    cluster.network.links = path.links(is_faulty=False)
    terms = (await leadership(cluster))[1] - term
    latencies = [(end - start) / path.round_trip for _, start, end, succeeded in writes if succeeded]
    summary = f"{len(latencies) / len(writes):6.1%} of {len(writes)} writes succeeded, {terms} new terms"
    if len(latencies) < 2:
        return summary
    percentiles = statistics.quantiles(latencies, n=100, method="inclusive")
    return f"{summary}, p50 {percentiles[49]:.1f} and p99 {percentiles[98]:.1f} round trips"


async def run(name, program, subnet, fault, options):
    is_wan = fault in ("kill-wan", "mtu-wan", *FLAP_LOSS, *LONG_PATHS)
    count = len(NODES) + (fault in FLAP_LOSS)
    directory = tempfile.mkdtemp(prefix=f"availability-{name}-", dir=options.dir)
    system = Etcd if name.startswith("etcd") else Yin
    with Network(count, subnet) as network:
        if name.startswith("etcd-"):
            for node in NODES:
                network.set_congestion_control(node, name.removeprefix("etcd-"))
        if fault in ("kill-wan", "mtu-wan"):
            network.links = {link: Link(delay=0.06) for link in LINKS}
        elif fault in FLAP_LOSS:
            pairs = itertools.permutations(range(count), 2)
            loss = FLAP_LOSS[fault]
            network.links = {link: Link(delay=0.02 if link in LINKS else 0.25, loss=loss) for link in pairs}
        elif fault in LONG_PATHS:
            network.links = LONG_PATHS[fault].links(is_faulty=False)
        # Under full load, the router would be the bottleneck.
        hosts = Loopback() if fault == "load" else network
        # Starting blocks the event loop, so all systems have started before the first measurement.
        with system(program, directory, hosts, is_wan, count) as cluster:
            seconds = options.seconds or SECONDS[fault]
            if fault in LONG_PATHS:
                summary = await measure_long_path(cluster, LONG_PATHS[fault], seconds)
            else:
                rounds = 1 if fault in CONTINUOUS else options.rounds or ROUNDS.get(fault, 5)
                summary = await measure_rounds(cluster, fault, seconds, rounds)
    print(f"{fault:16} {name:10} {summary}", flush=True)
    # After an error, the logs remain.
    shutil.rmtree(directory)


def systems(fault, options):
    """Returns the name and the program of each system that is compared under `fault`."""
    programs = {"yin": options.yin, "before": options.before}
    if fault in LONG_PATHS:
        programs |= {"etcd-bbr": options.etcd, "etcd-cubic": options.etcd}
    elif fault not in WITHOUT_ETCD:
        programs["etcd"] = options.etcd
    return [(name, program) for name, program in programs.items() if program]


async def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--yin", required=True, type=os.path.abspath)
    parser.add_argument("--before", type=os.path.abspath, help="an older build")
    parser.add_argument("--etcd", default=shutil.which("etcd"), help="empty: without etcd")
    parser.add_argument("--dir", help="where the nodes store their data")
    parser.add_argument("--rounds", type=int, help="default: 5; 8 of flap, and 20 of stop")
    parser.add_argument("--seconds", type=int, help="the length of a round; the default depends on the fault")
    usual = [fault for fault in SECONDS if fault != "loss"]
    parser.add_argument("--only", nargs="+", choices=SECONDS, default=usual, help="loss takes ten minutes")
    options = parser.parse_args()
    require_own_namespace()
    for fault in options.only:
        compared = systems(fault, options)
        await asyncio.gather(*(run(*it, subnet, fault, options) for subnet, it in enumerate(compared)))


if __name__ == "__main__":
    asyncio.run(main())
