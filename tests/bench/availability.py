#!/usr/bin/env python3
"""Measures how long faults interrupt writes, in two builds of yin and in etcd at the same time. Needs root and strace.

Each system has three nodes, each in a network namespace. This process routes their packets, and sends every node a
write of 1.4 kB five times a second. A gap is the longest time between two successful writes at one node; the node that
is killed or throttled does not count. Run it in a new network namespace, as `make bench-availability` does.
"""
import argparse
import asyncio
import base64
import contextlib
import fcntl
import json
import os
import random
import shutil
import statistics
import struct
import subprocess
import tempfile
import time
from urllib.parse import urlencode

FAULTS = ["kill", "slow-disks-kill", "throttle", "cut-from-leader", "reconnect", "kill-wan"]
NODES = (1, 2, 3)
FAULT_SECONDS = 12
WRITE_TIMEOUT = 5
TEXT = "音" * 466
# From linux/if_tun.h.
TUNSETIFF, IFF_TUN_NO_PI = 0x400454CA, 0x1001
ENVIRONMENT = {**os.environ, "YIN_S3_ACCESS_KEY": "bench", "YIN_S3_SECRET_KEY": "bench-secret"}
LIMITS = ["write_per_address", "write_per_user"]


async def http(host, path, body=None):
    """Returns the JSON response to a GET, or to a POST of `body`; None after any failure.

    `host` is an IP address, or the absolute path of a Unix socket.
    """

    async def exchange():
        reader, writer = await (asyncio.open_unix_connection(host) if "/" in host else asyncio.open_connection(host, 80))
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


class Network:
    """The hosts 10.SUBNET.0.N. Host 9 is this process, whose links have no faults."""

    def __init__(self, subnet, stack):
        self.subnet, self.devices, self.holders = subnet, {}, {}
        self.delay = self.jitter = self.loss = 0
        self.cut, self.throttled, self.busy_until = set(), None, {}
        self.loop = asyncio.get_running_loop()
        for host in (*NODES, 9):
            name, device = f"tun{subnet}-{host}", os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
            fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN_NO_PI))
            if host in NODES:
                command = ["unshare", "--net", "sh", "-c", "echo; cat"]
                holder = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
                holder.stdout.readline()
                self.holders[host] = str(holder.pid)
                subprocess.check_call(["ip", "link", "set", name, "netns", self.holders[host]])
            setup = f"link set lo up\naddress add {self.address(host)}/24 dev {name}\nlink set {name} up\n"
            subprocess.run([*self.enter(host), "ip", "-batch", "-"], input=setup.encode(), check=True)
            self.devices[host] = device
            self.loop.add_reader(device, self.route, host)
            stack.callback(self.loop.remove_reader, device)
        stack.callback(self.devices.clear)

    def address(self, host):
        return f"10.{self.subnet}.0.{host}"

    def enter(self, host):
        return ["nsenter", "--net", "--target", self.holders[host]] if host in NODES else []

    def route(self, source):
        packet = os.read(self.devices[source], 2048)
        link = (source, packet[19])
        if packet[0] >> 4 != 4 or link in self.cut:
            return
        if 9 in link:
            self.deliver(packet)
            return
        now = sent = time.monotonic()
        if source == self.throttled:
            sent = max(now, self.busy_until.get(link, 0)) + len(packet) / 16_000
        # A throttled link queues half a second of packets.
        if sent - now < 0.5 and random.random() >= self.loss:
            self.busy_until[link] = sent
            self.loop.call_at(sent + self.delay + random.uniform(0, self.jitter), self.deliver, packet)

    def deliver(self, packet):
        if packet[19] in self.devices:
            os.write(self.devices[packet[19]], packet)


class Cluster:
    def __init__(self, program, network, directory, stack, is_wan):
        self.program, self.network, self.directory, self.stack = program, network, directory, stack
        self.is_wan, self.processes = is_wan, {}

    def spawn(self, host, command):
        with open(f"{self.directory}/{host}.log", "ab") as log:
            command = self.network.enter(host) + command
            process = subprocess.Popen(command, stdout=log, stderr=log, env=ENVIRONMENT, cwd=self.directory)
        self.stack.enter_context(process)
        self.stack.callback(process.kill)
        return process

    def start(self, node):
        self.processes[node] = self.spawn(node, [self.program, *self.arguments(node).split()])

    async def leader(self):
        """Returns the leader and its term, if all nodes are ready."""
        states = [await self.state(node) for node in NODES]
        leaders = [(node, state[1]) for node, state in zip(NODES, states) if state and state[0]]
        return leaders[0] if all(states) and len(leaders) == 1 else None


class Yin(Cluster):
    async def create(self):
        with open(f"{self.directory}/yin.toml", "w", encoding="utf-8") as config:
            config.write(f'[cluster]\nprofile = "{"wan" if self.is_wan else "lan"}"\n[api.limits]\n')
            config.writelines(f"{limit} = {{ per_second = 0, burst = 0 }}\n" for limit in LIMITS)
        self.spawn(9, [self.program, "dev", "s3", "--dir", "s3", "--listen", f"{self.network.address(9)}:9000"])
        init = [self.program, "init", "--data", "1", "--uses", "2"]
        self.token = subprocess.run(init, cwd=self.directory, check=True, capture_output=True).stdout.decode()
        for node in NODES:
            self.start(node)
        await until("three voters", self.leader)
        self.users = {}
        for node in NODES:
            form = f"username=user{node}&password=a-long-password"
            self.users[node] = await http(self.network.address(node), "/douyin/user/register/", form)

    def arguments(self, node):
        address = self.network.address
        join = f"--join {address(1)}:7001 --token {self.token}" if node > 1 else ""
        return f"""serve --config yin.toml --data {node} --http-listen {address(node)}:80 {join}
            --cluster-listen {address(node)}:7001 --s3-endpoint http://{address(9)}:9000 --s3-path-style"""

    async def state(self, node):
        is_ready = await http(self.network.address(node), "/readyz")
        state = is_ready and await http(f"{self.directory}/{node}/admin.sock", "/status")
        return state and state["role"] != "learner" and (state["role"] == "leader", state["term"])

    async def write(self, node):
        token, recipient = self.users[node]["token"], self.users[node % 3 + 1]["user_id"]
        form = urlencode({"token": token, "to_user_id": recipient, "action_type": 1, "content": TEXT})
        response = await http(self.network.address(node), "/douyin/message/action/", form)
        return response and response["status_code"] == 0


class Etcd(Cluster):
    async def create(self):
        for node in NODES:
            self.start(node)

    def arguments(self, node):
        url = f"http://{self.network.address(node)}"
        peers = ",".join(f"{peer}=http://{self.network.address(peer)}:2380" for peer in NODES)
        timing = "--heartbeat-interval 250 --election-timeout 2500" if self.is_wan else ""
        return f"""--name {node} --pre-vote {timing} --initial-cluster {peers} --listen-peer-urls {url}:2380
            --initial-advertise-peer-urls {url}:2380 --listen-client-urls {url}:80 --advertise-client-urls {url}:80"""

    async def state(self, node):
        state = await http(self.network.address(node), "/v3/maintenance/status", "{}")
        return state and "leader" in state and (state["leader"] == state["header"]["member_id"], int(state["raftTerm"]))

    async def write(self, node):
        body = json.dumps({"key": "a2V5", "value": base64.b64encode(TEXT.encode()).decode()})
        return await http(self.network.address(node), "/v3/kv/put", body)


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
    network, (leader, term) = cluster.network, await until("a leader", cluster.leader)
    judged, seconds, tracers = [node for node in NODES if node != leader], FAULT_SECONDS, []
    if fault == "slow-disks-kill":
        strace = "strace -f -qq -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_enter=350ms -p"
        tracers = [cluster.spawn(9, [*strace.split(), str(cluster.processes[node].pid)]) for node in judged]
        await load(cluster, 1)
    if "kill" in fault:
        cluster.processes[leader].kill()
        seconds = 4 if fault == "kill" else seconds
    elif fault == "throttle":
        network.throttled = leader
    elif fault == "cut-from-leader":
        network.cut = {(leader, judged[0]), (judged[0], leader)}
    elif fault == "reconnect":
        network.cut = {link for node in NODES for link in ((node, judged[0]), (judged[0], node))}
        isolated = asyncio.ensure_future(load(cluster, 8))
        await asyncio.sleep(8)
        network.cut, seconds = set(), 6
    elif fault == "loss":
        network.loss, network.jitter, seconds = 0.05, 0.04, 600
    writes = [it for it in await load(cluster, seconds) if it[0] in judged]
    network.cut, network.throttled, network.loss, network.jitter = set(), None, 0, 0
    for tracer in tracers:
        tracer.terminate()
    if "kill" in fault:
        cluster.start(leader)
    elif fault == "reconnect":
        await isolated
    gaps = []
    for node in judged:
        ends = sorted([0, seconds, *(end for at, _, end, succeeded in writes if at == node and succeeded)])
        gaps += [later - earlier for earlier, later in zip(ends, ends[1:])]
    failed = sum(start >= 5 and not succeeded for _, start, _, succeeded in writes)
    return max(gaps), failed, (await until("a leader", cluster.leader))[1] - term


async def run(name, program, subnet, faults, options):
    is_wan = faults == ["kill-wan"]
    directory = tempfile.mkdtemp(prefix=f"availability-{name}-", dir=options.dir)
    with contextlib.ExitStack() as stack:
        cluster = (Etcd if name == "etcd" else Yin)(program, Network(subnet, stack), directory, stack, is_wan)
        await cluster.create()
        cluster.network.delay = 0.06 if is_wan else 0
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
    systems = [(name, program) for name in ("yin", "before", "etcd") if (program := getattr(options, name))]
    for is_wan in (False, True):
        if faults := [fault for fault in options.only if (fault == "kill-wan") == is_wan]:
            await asyncio.gather(*(run(*it, 3 * is_wan + number, faults, options) for number, it in enumerate(systems)))


if __name__ == "__main__":
    asyncio.run(main())
