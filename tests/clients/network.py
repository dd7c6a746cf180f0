"""Routes real IP packets through links with latency, a limited rate and random loss.

Needs root, and a new network namespace (`unshare --net`).
"""
import asyncio
import collections
import contextlib
import fcntl
import itertools
import os
import random
import socket
import struct
import subprocess
import sys
import threading
import time

# From linux/if_tun.h.
TUNSETIFF = 0x400454CA
IFF_TUN_NO_PI = 0x1001
SLOT_S = 0.1
# Every host behind a NAT has this address, and no other host can reach it.
PRIVATE_ADDRESS = "192.168.1.2"
# A new connection tracking zone has none of the earlier mappings.
NAT_RULES = """flush ruleset
table ip site {{
    chain received {{ type filter hook prerouting priority raw; ip protocol udp ct zone set {zone}; }}
    chain sent {{ type filter hook output priority raw; ip protocol udp ct zone set {zone}; }}
    chain inbound {{ type filter hook prerouting priority filter; iif != lo ip protocol udp ct state != established drop; }}
    chain outbound {{ type nat hook postrouting priority srcnat; oif != lo ip protocol udp snat to {public} fully-random; }}
}}
"""


def require_own_namespace():
    """Call this before the first router is created."""
    if subprocess.check_output(["ip", "link", "show", "up"]):
        sys.exit("this changes the network's settings, so run it with `unshare --net`")


class Throttle:
    """`rates` has the bytes per second of each slot, and repeats. The queue holds `queue_s` at their mean."""

    def __init__(self, rates, queue_s):
        self.rates = rates
        self.capacity = queue_s * sum(rates) / len(rates)
        self.began = time.monotonic()
        self.queue = collections.deque()
        self.queued = 0
        self.bytes = 0

    def has_room(self, _size, _now):
        return self.queued <= self.capacity

    def departure(self, size):
        """Returns when a packet has been sent, or None if the queue is full."""
        now = time.monotonic() - self.began
        while self.queue and self.queue[0][0] <= now:
            self.queued -= self.queue.popleft()[1]
        if not self.has_room(size, now):
            return None
        start = self.queue[-1][0] if self.queue else now
        left = size
        slot = int(start / SLOT_S)
        while left > (room := ((slot + 1) * SLOT_S - start) * self.rates[slot % len(self.rates)]):
            slot += 1
            start = slot * SLOT_S
            left -= room
        sent = start + left / self.rates[slot % len(self.rates)]
        self.queue.append((sent, size))
        self.queued += size
        self.bytes += size
        return self.began + sent


class Policer:
    """A token bucket, for use in place of a `Throttle`. It holds `burst_s` at its rate, and delays nothing."""

    def __init__(self, bytes_per_s, burst_s):
        self.bytes_per_s = bytes_per_s
        self.burst_s = burst_s
        self.full_at = 0
        self.offered = 0
        self.dropped = 0

    def departure(self, size):
        now = time.monotonic()
        self.offered += 1
        if self.full_at - now > self.burst_s:
            self.dropped += 1
            return None
        self.full_at = max(self.full_at, now) + size / self.bytes_per_s
        return now


class Link:
    """One direction between two hosts. Times are in seconds. `loss` is a probability, so 1 cuts the link."""

    def __init__(self, delay=0, jitter=0, loss=0, throttle=None):
        self.delay = delay
        self.jitter = jitter
        self.loss = loss
        self.throttle = throttle

    def arrival(self, size):
        """Returns when a packet arrives, or None if it is lost."""
        sent = self.throttle.departure(size) if self.throttle else time.monotonic()
        if sent is None or random.random() < self.loss:
            return None
        return sent + self.delay + random.uniform(0, self.jitter)


class LongLink(Link):
    """One direction of a wide-area path of 20 Mbit/s. It adds up to 40 ms of jitter, and keeps the packets in order."""

    def __init__(self, round_trip, loss=0):
        super().__init__(round_trip / 2, 0.04, loss, Throttle([2_500_000], queue_s=round_trip))
        self.last_arrival = 0

    def arrival(self, size):
        arrival = super().arrival(size)
        if arrival is None:
            return None
        # The event loop runs timers with the same deadline in any order.
        self.last_arrival = max(arrival, self.last_arrival + 1e-6)
        return self.last_arrival


class Router(contextlib.ExitStack):
    """Reads IPv4 packets from TUN devices on a thread of its own, until it is closed."""

    def __init__(self):
        super().__init__()
        self.loop = asyncio.new_event_loop()
        self.thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self.thread.start()

    def __exit__(self, *error):
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
        self.loop.close()
        return super().__exit__(*error)

    def open_device(self, address, pid):
        """Returns a new device with this address, in the network namespace of the process `pid`."""
        name = f"tun{address}"
        device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
        self.callback(os.close, device)
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN_NO_PI))
        subprocess.check_call(["ip", "link", "set", name, "netns", str(pid)])
        setup = f"link set lo up\naddress add {address}/24 dev {name}\nlink set {name} up\n"
        subprocess.run([*in_namespace_of(pid), "ip", "-batch", "-"], input=setup.encode(), check=True)
        self.loop.call_soon_threadsafe(self.loop.add_reader, device, self.receive, device)
        return device

    def receive(self, device):
        packet = os.read(device, 2048)
        if packet[0] >> 4 == 4:
            self.route(packet)

    def route(self, packet):
        """Chooses a link and a device, and calls `send`."""
        raise NotImplementedError

    def send(self, packet, link, device):
        if arrival := link.arrival(len(packet)):
            self.loop.call_at(arrival, os.write, device, packet)


class Network(Router):
    """`count` hosts in 10.SUBNET.0.0/24, numbered from 0, each in its own namespace. The host None is this process.

    `links` maps (source, destination) to a `Link`. All other links have no faults, and neither have packets from or
    to `local_ports`, whose clients are at the same site as the server.
    """

    def __init__(self, count, subnet=0):
        super().__init__()
        self.subnet = subnet
        self.links = {}
        self.local_ports = set()
        self.nat_zones = itertools.count(1)
        self.pids = {None: os.getpid()}
        for host in range(count):
            command = ["unshare", "--net", "sh", "-c", "echo; cat"]
            holder = self.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
            holder.stdout.readline()
            self.pids[host] = holder.pid
        self.hosts = {socket.inet_aton(self.address(host)): host for host in self.pids}
        self.devices = {host: self.open_device(self.address(host), pid) for host, pid in self.pids.items()}
        for host in range(count):
            # As on the internet, packets to a private address vanish without an error.
            self.run(host, "ip", "route", "add", "default", "dev", f"tun{self.address(host)}")

    def address(self, host):
        return f"10.{self.subnet}.0.{254 if host is None else host + 1}"

    def enter(self, host):
        """Returns the prefix for a command that runs on this host."""
        return in_namespace_of(self.pids[host])

    def run(self, host, *command):
        subprocess.check_call([*self.enter(host), *command])

    def set_congestion_control(self, host, algorithm):
        """Chooses the algorithm of the host's new TCP connections. Unlike the sysctl, a route may name any."""
        device = f"tun{self.address(host)}"
        self.run(host, "ip", "route", "replace", f"10.{self.subnet}.0.0/24", "dev", device, "congctl", algorithm)

    def new_public_address(self, host):
        """Returns an unused address, which is routed to this host from now on."""
        address = self.address(len(self.hosts))
        self.hosts[socket.inet_aton(address)] = host
        return address

    def translate(self, host, public):
        """Puts the host's UDP behind a NAT that drops unsolicited packets. Each call chooses new random ports."""
        self.run(host, "ip", "address", "replace", PRIVATE_ADDRESS, "dev", "lo")
        self.run(host, "nft", NAT_RULES.format(zone=next(self.nat_zones), public=public))

    def route(self, packet):
        if packet[16:20] in self.hosts:
            source = self.hosts.get(packet[12:16])
            destination = self.hosts[packet[16:20]]
            ports = [int.from_bytes(packet[at:at + 2], "big") for at in (20, 22)]
            links = self.links if self.local_ports.isdisjoint(ports) else {}
            self.send(packet, links.get((source, destination), Link()), self.devices[destination])


def in_namespace_of(pid):
    return ["nsenter", "--net", "--target", str(pid)]
