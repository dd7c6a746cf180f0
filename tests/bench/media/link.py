#!/usr/bin/env python3
"""Relays IP packets with the rate, latency and random loss of a mobile link. link.mjs starts it.

A packet for 10.0.0.2 arrives on a TUN device, and returns with its addresses exchanged, which keeps its checksums
valid. So 10.0.0.2:PORT reaches this host's PORT through the link. Each port has a link of its own.

Each line of input has the arguments of `Mirror.shape`, as JSON. The response is the number of bytes that the
port's previous link has sent downstream.
"""

import json
import os
import pathlib
import socket
import struct
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "clients"))
from network import Link, Router, Throttle, require_own_namespace

QUEUE_S = 0.2


class Mirror(Router):
    def __init__(self):
        super().__init__()
        self.downstream = {}
        self.upstream = {}
        self.device = self.open_device("10.0.0.1", os.getpid())

    def shape(self, port, round_trip_ms, rates, loss):
        """`rates` has the downstream Mbit/s of each 100 ms, and repeats. `loss` applies in both directions."""
        previous = self.downstream.get(port)
        delay = round_trip_ms / 2000
        throttle = Throttle([max(125_000 * rate, 1) for rate in rates], QUEUE_S)
        self.downstream[port] = Link(delay, loss=loss, throttle=throttle)
        self.upstream[port] = Link(delay, loss=loss)
        return previous.throttle.bytes if previous else 0

    def route(self, packet):
        if packet[0] != 0x45 or packet[9] != socket.IPPROTO_TCP:
            return
        source, destination = struct.unpack_from("!HH", packet, 20)
        if link := self.downstream.get(source) or self.upstream.get(destination):
            self.send(packet[:12] + packet[16:20] + packet[12:16] + packet[20:], link, self.device)


def main():
    require_own_namespace()
    # The host's default may be BBR. Reno is the only loss-based algorithm that every namespace may choose.
    pathlib.Path("/proc/sys/net/ipv4/tcp_congestion_control").write_text("reno")
    pathlib.Path("/proc/sys/net/ipv4/tcp_no_metrics_save").write_text("1")
    with Mirror() as mirror:
        print("ready", flush=True)
        for line in sys.stdin:
            print(mirror.shape(**json.loads(line)), flush=True)


if __name__ == "__main__":
    main()
