#!/usr/bin/env python3
"""Measures how long faults interrupt writes, in two builds of yin and in etcd at the same time. Needs root and strace.

Each system has three nodes, each in a network namespace. This process routes their packets, and sends every node a
write of 1.4 kB five times a second. A gap is the longest time between two successful writes at one node; the node that
is killed or throttled does not count. Run it in a new network namespace, as `make bench NAME=availability` does.
"""
import argparse
import asyncio
import base64
import contextlib
import itertools
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from urllib.parse import urlencode, urlsplit

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "clients"))
from cluster import Cluster, Servers, register
from network import Link, Network, Throttle, require_own_namespace

FAULTS = ["kill", "slow-disks-kill", "throttle", "cut-from-leader", "reconnect", "kill-wan"]
NODES = range(3)
LINKS = list(itertools.permutations(NODES, 2))
FAULT_SECONDS = 12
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


class Yin(Cluster):
    def __init__(self, program, work, network, is_wan):
        config = f'[cluster]\nprofile = "{"wan" if is_wan else "lan"}"\n[api.limits]\n'
        config += "".join(f"{limit} = {{ per_second = 0, burst = 0 }}\n" for limit in LIMITS)
        super().__init__(program, work, len(NODES), config, network)
        self.users = []

    def start_all(self):
        super().start_all()
        self.users = [register(self.urls[node], f"user{node}") for node in NODES]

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
    def __init__(self, program, work, network, is_wan):
        super().__init__(program, work, network)
        self.timing = ["--heartbeat-interval", "250", "--election-timeout", "2500"] if is_wan else []
        self.urls = [f"http://{network.address(node)}:2379" for node in NODES]
        self.peers = [f"http://{network.address(node)}:2380" for node in NODES]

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


async def load(cluster, seconds):
    """Returns (node, start, end, success) for each write, in seconds from now."""
    began = time.monotonic()

    async def write(node, start):
        await asyncio.sleep(start)
        succeeded = await cluster.write(node)
        return node, start, time.monotonic() - began, bool(succeeded)

    return await asyncio.gather(*(write(NODES[number % 3], number / 15) for number in range(seconds * 15)))


async def measure(cluster, fault):
    """Returns the longest gap, the failed writes among those sent after 5 s, and the number of new terms."""

    async def is_healthy():
        return all(succeeded and end - start < 1 for _, start, end, succeeded in await load(cluster, 2))

    await until("fast writes at all nodes", is_healthy)
    leader, term = await leadership(cluster)
    network = cluster.network
    healthy = network.links
    judged = [node for node in NODES if node != leader]
    seconds = FAULT_SECONDS
    tracers = []
    if fault == "slow-disks-kill":
        for node in judged:
            pid = cluster.processes[f"node{node}"].pid
            tracers.append(subprocess.Popen([*SLOW_SYNCS, "-o", os.devnull, "-p", str(pid)]))
        await load(cluster, 1)
    if "kill" in fault:
        cluster.kill(leader)
        seconds = 4 if fault == "kill" else seconds
    elif fault == "throttle":
        network.links = {(leader, node): Link(throttle=SlowUplink()) for node in judged}
    elif fault == "cut-from-leader":
        network.links = {link: Link(loss=1) for link in LINKS if leader in link and judged[0] in link}
    elif fault == "reconnect":
        network.links = {link: Link(loss=1) for link in LINKS if judged[0] in link}
        isolated = asyncio.ensure_future(load(cluster, 8))
        await asyncio.sleep(8)
        network.links = healthy
        seconds = 6
    elif fault == "loss":
        network.links = {link: Link(jitter=0.04, loss=0.05) for link in LINKS}
        seconds = 600
    writes = [it for it in await load(cluster, seconds) if it[0] in judged]
    network.links = healthy
    for tracer in tracers:
        tracer.terminate()
        await asyncio.to_thread(tracer.wait)
    if "kill" in fault:
        await asyncio.to_thread(cluster.start_node, leader)
    elif fault == "reconnect":
        await isolated
    gaps = []
    for node in judged:
        ends = sorted([0, seconds, *(end for at, _, end, succeeded in writes if at == node and succeeded)])
        gaps += [later - earlier for earlier, later in zip(ends, ends[1:])]
    failed = sum(start >= 5 and not succeeded for _, start, _, succeeded in writes)
    return max(gaps), failed, (await leadership(cluster))[1] - term


async def run(name, program, subnet, faults, options):
    is_wan = faults == ["kill-wan"]
    directory = tempfile.mkdtemp(prefix=f"availability-{name}-", dir=options.dir)
    system = Etcd if name == "etcd" else Yin
    # Starting blocks the event loop, so all systems have started before the first measurement.
    with Network(len(NODES), subnet) as network, system(program, directory, network, is_wan) as cluster:
        if is_wan:
            network.links = {link: Link(delay=0.06) for link in LINKS}
        for fault in faults:
            rounds = 1 if fault == "loss" else options.rounds
            gaps, failed, terms = zip(*[await measure(cluster, fault) for _ in range(rounds)])
            print(f"{fault:16} {name:7} gap {statistics.median(gaps):4.1f} s ({min(gaps):.1f} to {max(gaps):.1f}),",
                  f"{sum(failed)} late failures, {sum(terms)} new terms", flush=True)
    # After an error, the logs remain.
    shutil.rmtree(directory)


async def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--yin", required=True, type=os.path.abspath)
    parser.add_argument("--before", type=os.path.abspath, help="an older build")
    parser.add_argument("--etcd", default=shutil.which("etcd"))
    parser.add_argument("--dir", help="where the nodes store their data")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--only", nargs="+", choices=[*FAULTS, "loss"], default=FAULTS, help="loss takes ten minutes")
    options = parser.parse_args()
    require_own_namespace()
    systems = [(name, program) for name in ("yin", "before", "etcd") if (program := getattr(options, name))]
    for is_wan in (False, True):
        if faults := [fault for fault in options.only if (fault == "kill-wan") == is_wan]:
            await asyncio.gather(*(run(*it, 3 * is_wan + number, faults, options) for number, it in enumerate(systems)))


if __name__ == "__main__":
    asyncio.run(main())
