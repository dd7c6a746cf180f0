#!/usr/bin/env python3
"""Relays IP packets with the rate, latency and random loss of a mobile link. link.mjs starts it.

A packet for 10.0.0.2 arrives on a TUN device, and returns with its addresses exchanged, which keeps its checksums
valid. So 10.0.0.2:PORT reaches this host's PORT through the link. Each port has a link of its own.

Each line of input has the arguments of `Link` and a `port`, as JSON. The response is the number of bytes that the
port's previous link has sent downstream.
"""

import asyncio
import collections
import fcntl
import json
import os
import random
import socket
import struct
import subprocess
import sys
import time
from pathlib import Path

TUNSETIFF, IFF_TUN_NO_PI = 0x400454CA, 0x1001
SLOT_S = 0.1
QUEUE_S = 0.2


class Link:
    """`rates` has the downstream Mbit/s of each slot, and repeats. `loss` is a probability, in both directions."""

    def __init__(self, round_trip_ms, rates, loss):
        self.delay, self.loss = round_trip_ms / 2000, loss
        self.rates = [max(125_000 * rate, 1) for rate in rates]
        self.capacity = QUEUE_S * sum(self.rates) / len(rates)
        self.began, self.queue, self.queued, self.bytes = time.monotonic(), collections.deque(), 0, 0

    def arrival(self, size, is_downstream):
        """Returns when a packet arrives, or None if it is lost."""
        now = time.monotonic() - self.began
        sent = self.enqueue(size, now) if is_downstream else now
        return None if sent is None or random.random() < self.loss else self.began + sent + self.delay

    def enqueue(self, size, now):
        while self.queue and self.queue[0][0] <= now:
            self.queued -= self.queue.popleft()[1]
        if self.queued > self.capacity:
            return None
        start, left = self.queue[-1][0] if self.queue else now, size
        slot = int(start / SLOT_S)
        while left > (room := ((slot + 1) * SLOT_S - start) * self.rates[slot % len(self.rates)]):
            slot += 1
            start, left = slot * SLOT_S, left - room
        sent = start + left / self.rates[slot % len(self.rates)]
        self.queue.append((sent, size))
        self.queued += size
        self.bytes += size
        return sent


def open_device():
    if subprocess.check_output(["ip", "link", "show", "up"]):
        sys.exit("this changes the network's settings, so run it with `unshare --net`")
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"link0", IFF_TUN_NO_PI))
    setup = b"link set lo up\naddress add 10.0.0.1/24 dev link0\nlink set link0 up\n"
    subprocess.run(["ip", "-batch", "-"], input=setup, check=True)
    # The host's default may be BBR. Reno is the only loss-based algorithm that every namespace may choose.
    Path("/proc/sys/net/ipv4/tcp_congestion_control").write_text("reno")
    Path("/proc/sys/net/ipv4/tcp_no_metrics_save").write_text("1")
    return device


def main():
    device, links, loop = open_device(), {}, asyncio.new_event_loop()

    def relay():
        packet = os.read(device, 2048)
        if packet[0] != 0x45 or packet[9] != socket.IPPROTO_TCP:
            return
        source, destination = struct.unpack_from("!HH", packet, 20)
        link = links.get(source) or links.get(destination)
        if link and (arrival := link.arrival(len(packet), source in links)):
            loop.call_at(arrival, os.write, device, packet[:12] + packet[16:20] + packet[12:16] + packet[20:])

    def configure():
        if not (line := sys.stdin.readline()):
            sys.exit()
        arguments = json.loads(line)
        port = arguments.pop("port")
        print(links[port].bytes if port in links else 0, flush=True)
        links[port] = Link(**arguments)

    loop.add_reader(device, relay)
    loop.add_reader(sys.stdin, configure)
    print("ready", flush=True)
    loop.run_forever()


if __name__ == "__main__":
    main()
