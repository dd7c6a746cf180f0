#!/usr/bin/env python3
"""Prints a free TCP port on loopback, for a server of a test.

The kernel never gives these ports to outgoing connections. One of those could take the port while a server restarts.
"""
import random
import socket
import sys

for port in random.sample(range(10_240, 32_768), 1_000):
    try:
        with socket.create_server(("127.0.0.1", port)):
            print(port)
            break
    except OSError:
        continue
else:
    sys.exit("free-port: no free port found in 1,000 attempts")
