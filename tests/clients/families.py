#!/usr/bin/env python3
"""Tests nodes on machines with only IPv6, only IPv4, both, or no address yet. Needs root, nft and ffmpeg.

    unshare --net tests/clients/families.py --yin PATH [--only CASE ...]

Each case has a cluster of its own. The logs of a failed case remain.
"""
import argparse
import contextlib
import ctypes
import errno
import json
import os
import platform
import shutil
import socket
import struct
import subprocess
import sys
import tempfile

from cluster import TIMEOUT_S, Cluster, call, register, until, v1
from edge import play, publish_videos
from network import in_namespace_of, require_own_namespace

COMMENTS = 20
SOCKET_CALL = {"x86_64": 41, "aarch64": 198}
DROP_UDP = "add table inet test; add chain inet test out { type filter hook output priority 0; }; " \
    "add rule inet test out udp dport 7001 drop"
DROP_LARGE = "add table inet test; add chain inet test in { type filter hook input priority 0; }; " \
    "add rule inet test in udp length > 1200 drop"


def ip(host, family):
    number = 254 if host is None else host + 1
    return f"10.0.0.{number}" if family == 4 else f"fd00::{number}"


def literal(host, family):
    return ip(host, 4) if family == 4 else f"[{ip(host, 6)}]"


class Switch(contextlib.ExitStack):
    """Host N has the IP versions in `families[N]`, and no address of another, not even on loopback. The host None is
    this process, and has both. The name hostN.test has both kinds of address."""

    def __init__(self, work, families):
        super().__init__()
        self.families = families
        self.pids = {None: os.getpid()}
        self.prefix = []
        self.hosts_file = f"{work}/hosts"
        with open(self.hosts_file, "w", encoding="utf-8") as file:
            for host in [None, *range(len(families))]:
                file.writelines(f"{ip(host, family)} host{host}.test\n" for family in [4, 6])
        self.configure(None, "link set lo up", "link add lan type bridge mcast_snooping 0", "link set lan up")
        self.callback(self.configure, None, "link delete lan")
        self.configure(None, f"address add {ip(None, 4)}/24 dev lan", f"address add {ip(None, 6)}/64 dev lan nodad")
        for host in range(len(families)):
            self.add_host(host)

    def add_host(self, host):
        script = 'mount --bind "$0" /etc/hosts; echo; cat'
        command = ["unshare", "--net", "--mount", "sh", "-ec", script, self.hosts_file]
        holder = self.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        holder.stdout.readline()
        self.pids[host] = holder.pid
        port = f"port{holder.pid}"
        self.configure(None, f"link add {port} type veth peer eth0 netns {holder.pid}")
        self.configure(None, f"link set {port} master lan up")
        # A wildcard must accept IPv4 in spite of this.
        self.run(host, "sh", "-c", "echo 1 >/proc/sys/net/ipv6/bindv6only")
        self.configure(host, "link set lo up", "link set eth0 up")
        if 4 not in self.families[host]:
            self.configure(host, "address delete 127.0.0.1/8 dev lo")
        if 6 not in self.families[host]:
            self.run(host, "sh", "-c", "echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6")
        self.connect(host)

    def connect(self, host):
        for family in self.families[host]:
            suffix = "/24" if family == 4 else "/64 nodad"
            self.configure(host, f"address add {ip(host, family)}{suffix} dev eth0")

    def disconnect(self, host):
        self.configure(host, "address flush dev eth0 scope global")

    def address(self, host):
        return literal(host, self.families[host or 0][0])

    def enter(self, host):
        if host is None:
            return []
        return [*in_namespace_of(self.pids[host]), "--mount", *self.prefix]

    def run(self, host, *command):
        subprocess.check_call([*self.enter(host), *command])

    def configure(self, host, *commands):
        subprocess.run([*self.enter(host), "ip", "-batch", "-"], input="\n".join(commands).encode(), check=True)


class Site(Cluster):
    """As in the manual, only the first node is told its address. A restart needs no `--join`."""

    def __init__(self, yin, work, network):
        count = len(network.families)
        super().__init__(yin, work, count, network=network)
        self.urls = [f"http://{network.address(node)}:8080" for node in range(count)]
        self.cluster = [f"{network.address(node)}:7001" for node in range(count)]
        self.started = min(count, 3)
        self.s3 = f"{network.address(None)}:9000"
        self.first_flags = ["--cluster-listen", ":7001", "--cluster-advertise", self.cluster[0]]

    def start_s3(self):
        self.start("s3", "dev", "s3", "--listen", "[::]:9000", "--dir", self.work / "s3")

    def spawn_node(self, node, *flags):
        self.start(
            f"node{node}", "serve", "--data", self.work / f"node{node}", "--http-listen", ":8080",
            "--s3-endpoint", "http://hostNone.test:9000", "--s3-path-style", *self.flags(node),
            *(self.first_flags if node == 0 else []), *flags,
            host=node,
        )

    def restart(self, *nodes):
        for node in nodes:
            self.kill(node)
        for node in nodes:
            self.spawn_node(node)
        for node in nodes:
            self.wait_until_ready(node)

    def on_host(self, node, command, *flags):
        """Runs a command on the node's host. Returns whether it succeeded, and all that it printed."""
        command = [*self.network.enter(node), self.program, command, "--data", self.work / f"node{node}", *flags]
        done = subprocess.run(command, env=self.environment, capture_output=True, text=True, timeout=5 * TIMEOUT_S)
        return done.returncode == 0, done.stdout + done.stderr

    def must_not_recover(self, node, words, *flags):
        has_recovered, printed = self.on_host(node, "recover", *flags)
        assert not has_recovered and words in printed, f"expected {words!r}: {printed}"

    def recover(self, node, *flags):
        has_recovered, printed = self.on_host(node, "recover", *flags)
        assert has_recovered, printed

    def offered(self, node):
        """The URLs that a node gives to clients."""
        return {it["url"] for it in call(f"{self.urls[node]}/edge/nearest", limit=9)["nodes"]}

    def members(self, node):
        return self.admin("members", node, "--output", "json")


@contextlib.contextmanager
def site(yin, work, families):
    with Switch(work, families) as network, Site(yin, work, network) as cluster:
        yield cluster


def check_site(cluster):
    """All nodes play an upload and name each other, also after a restart of all."""
    [path] = publish_videos(cluster, 1)
    expected, _ = play(cluster, 0, path)
    for round_number in range(2):
        if round_number:
            cluster.restart(0, 1, 2)
        for node in range(3):
            assert play(cluster, node, path)[0] == expected, f"node {node} serves other bytes"
            register(cluster.urls[node], f"user{round_number}{node}")
            until("the URLs of all nodes", lambda: cluster.offered(node) == set(cluster.urls))


def ipv6_only(yin, work):
    """Three nodes without IPv4 serve a video, survive a restart, and test a backup."""
    with site(yin, work, [[6]] * 3) as cluster:
        check_site(cluster)
        backups = f"{work}/backups"
        cluster.admin("backup", 0, "--to", backups)
        command = [*cluster.network.enter(0), yin, "restore", "--drill", "--from", backups, "--data", f"{work}/drill"]
        subprocess.run(command, env=cluster.environment, stdout=subprocess.DEVNULL, check=True)


def ipv4_only(yin, work):
    """So do nodes whose IPv6 is disabled by sysctl, and then absent from the kernel."""
    with site(yin, work, [[4]] * 3) as cluster:
        check_site(cluster)
        cluster.network.prefix = [sys.executable, os.path.abspath(__file__), "--without-ipv6"]
        cluster.restart(0, 1, 2)
        register(cluster.urls[1], "later")
        cluster.kill(2)
        cluster.must_not_recover(2, "3 of 3 voters are alive")


def bare(yin, work):
    """`yin up` with its default addresses starts on a machine with either family."""
    with Switch(work, [[4], [6]]) as network:
        cluster = Site(yin, work, network)
        with contextlib.ExitStack() as stack:
            stack.callback(cluster.stop)
            for node, url in enumerate(["http://127.0.0.1:8080", "http://[::1]:8080"]):
                cluster.start(f"node{node}", "up", "--data", f"{work}/node{node}", host=node)
                until("the site's address", lambda: f"Your site is at {url}" in cluster.log(node))
                until("the site to be ready", lambda: cluster.on_host(node, "status", "--ready")[0])


def mixed(yin, work):
    """A node without IPv4 joins, by a name with both kinds of address, voters that advertise IPv4."""
    with site(yin, work, [[4, 6]] * 3 + [[6]]) as cluster:
        cluster.start_node(3, "--join", "host0.test:7001", "--token", cluster.token())
        cluster.restart(3)
        register(cluster.urls[3], "ann")
        cluster.kill(3)
        cluster.start_node(3, "--cluster-listen", "host3.test:7001")
        register(cluster.urls[3], "ben")
        assert f"{literal(3, 6)}:7001" in cluster.members(0), cluster.members(0)


def recover(yin, work, family):
    """A recovery refuses while the other voters run, and keeps the writes of a running learner."""
    with site(yin, work, [[family]] * 4) as cluster:
        cluster.start_node(3, *cluster.join_flags())
        publish_videos(cluster, 1)
        login = register(cluster.urls[3], "ann")
        [video] = call(f"{cluster.urls[0]}/douyin/feed/")["video_list"]
        comments = f"/videos/{video['id']}/comments"
        cluster.kill(2)
        for number in range(COMMENTS):
            v1(cluster.urls[3], login, "POST", comments, {"text": f"comment {number}"})
        cluster.must_not_recover(2, "3 of 3 voters are alive")
        cluster.kill(0)
        cluster.kill(1)
        cluster.recover(2)
        cluster.start_node(2)
        kept = len(v1(cluster.urls[2], None, "GET", f"{comments}?limit=50")["items"])
        assert kept == COMMENTS, f"{kept} of {COMMENTS} comments were kept"


def recover_ipv4(yin, work):
    recover(yin, work, 4)


def recover_ipv6(yin, work):
    recover(yin, work, 6)


def cannot_send(yin, work):
    """A recovery that cannot send stops, also with `--force`, until the operator names the lost nodes."""
    with site(yin, work, [[4]] * 3) as cluster:
        network = cluster.network
        cluster.kill(2)
        network.run(2, "nft", DROP_UDP)
        cluster.must_not_recover(2, "Operation not permitted")
        network.run(2, "nft", "flush ruleset")
        port = f"port{network.pids[2]}"
        network.configure(None, f"link set {port} down")
        cluster.must_not_recover(2, "has no carrier")
        network.configure(None, f"link set {port} up")
        network.disconnect(2)
        network.configure(2, "address add 169.254.0.2/16 dev eth0", "route add default dev eth0")
        cluster.must_not_recover(2, "has only the address 169.254.0.2")
        network.configure(2, "route delete default")
        network.disconnect(2)
        cluster.must_not_recover(2, "add `--without 1,2`", "--force")
        cluster.must_not_recover(2, "add `--without 2`", "--without", "1")
        network.connect(2)
        cluster.must_not_recover(2, "3 of 3 voters are alive", "--without", "1,2")
        cluster.kill(0)
        cluster.kill(1)
        cluster.must_not_recover(2, "could not be asked", "--peer", f"{literal(0, 6)}:7001")
        cluster.must_not_recover(2, "cannot resolve", "--peer", "gone.invalid:7001")
        network.disconnect(2)
        cluster.config.write_text("[cluster]\nadvertise = 'gone.invalid:7001'\njoin = ['lost.invalid:7001']\n")
        cluster.recover(2, "--without", "1,2", "--config", cluster.config)
        network.connect(2)
        cluster.start_node(2)
        register(cluster.urls[2], "ann")


def late(yin, work, family):
    """A voter and a new node start without an address. No other node hears of loopback."""

    def has_found_address():
        seen = cluster.members(0) + json.dumps(list(cluster.offered(0)))
        assert "127.0.0.1" not in seen and "[::1]" not in seen, seen
        return cluster.offered(0) == set(cluster.urls)

    with site(yin, work, [[family]] * 4) as cluster:
        cluster.kill(2)
        until("the node to be missed", lambda: cluster.offered(0) == set(cluster.urls[:2]))
        for node, flags in [(2, []), (3, cluster.join_flags())]:
            cluster.network.disconnect(node)
            cluster.spawn_node(node, *flags)
        until("the voter to serve", lambda: cluster.log(2).count('"serving"') == 2)
        until("the new node to try", lambda: "could not join yet" in cluster.log(3))
        for node in [2, 3]:
            cluster.network.connect(node)
        until("the URLs of all nodes", has_found_address)
        until("the voter's restart with its address", lambda: cluster.log(2).count('"serving"') == 3)
        cluster.wait_until_ready(2)
        cluster.kill(1)
        register(cluster.urls[2], "ann")


def late_ipv4(yin, work):
    late(yin, work, 4)


def late_ipv6(yin, work):
    late(yin, work, 6)


def renumbered(yin, work):
    """A node follows its machine to a new address. One that serves clients only on loopback is not offered."""
    with site(yin, work, [[6]] * 4) as cluster:
        cluster.network.disconnect(2)
        cluster.network.configure(2, f"address add {ip(9, 6)}/64 dev eth0 nodad")
        cluster.urls[2] = f"http://{literal(9, 6)}:8080"
        cluster.start(
            "node3", "serve", "--data", cluster.work / "node3", "--s3-endpoint", f"http://{cluster.s3}",
            "--s3-path-style", *cluster.join_flags(), host=3,
        )
        until("the new node to be ready", lambda: cluster.on_host(3, "status", "--ready")[0])
        until("its report", lambda: "http://[::1]:8080" in cluster.members(0))
        until("the new URL", lambda: cluster.offered(0) == set(cluster.urls[:3]))
        until("the restart with the new address", lambda: cluster.log(2).count('"serving"') >= 2)
        cluster.wait_until_ready(2)
        cluster.kill(1)
        register(cluster.urls[2], "ann")


def write_large(url, login, recipient):
    """Attempts a write that needs a full packet."""
    message = {"to_user_id": recipient["user_id"], "action_type": 1, "content": "音" * 500}
    with contextlib.suppress(OSError):
        call(f"{url}/douyin/message/action/", "POST", token=login["token"], **message)


def low_mtu(yin, work):
    """A running node, a recovery and a new node name an interface whose MTU is too low for QUIC."""
    words = "the MTU of the network interface towards 10.0.0."
    with site(yin, work, [[4]] * 4) as cluster:
        login = register(cluster.urls[0], "ann")
        recipient = register(cluster.urls[0], "ben")
        for node in [2, 3]:
            cluster.network.configure(node, "link set eth0 mtu 1227")
        cluster.spawn_node(3, *cluster.join_flags())
        until("the new node to name the MTU", lambda: words in cluster.log(3))
        write_large(cluster.urls[2], login, recipient)
        until("the running node to name the MTU", lambda: words in cluster.on_host(2, "status")[1])
        cluster.kill(2)
        cluster.must_not_recover(2, words)
        cluster.network.configure(3, "link set eth0 mtu 1228")
        cluster.wait_until_ready(3)


def low_path_mtu(yin, work):
    """A path that silently drops large packets cannot be told from a firewall, so the messages name both."""
    words = "an MTU of at least 1228 bytes (IPv6: 1280)"
    with site(yin, work, [[6]] * 4) as cluster:
        login = register(cluster.urls[0], "ann")
        recipient = register(cluster.urls[0], "ben")
        flags = cluster.join_flags()
        for node in range(4):
            cluster.network.run(node, "nft", DROP_LARGE)
        cluster.spawn_node(3, *flags)
        until("the new node to name the MTU", lambda: words in cluster.log(3))

        def is_named():
            # A single write can succeed after some retransmissions.
            write_large(cluster.urls[0], login, recipient)
            return any(words in cluster.log(node) for node in range(3))

        until("a running node to name the MTU", is_named)


def exec_without_ipv6(command):
    """Runs `command` as on a kernel with `ipv6.disable=1`: a seccomp filter fails socket(AF_INET6)."""
    load = 0x20
    jump_if_equal = 0x15
    leave = 0x06
    steps = [
        (load, 0, 0, 0), (jump_if_equal, 0, 3, SOCKET_CALL[platform.machine()]),
        (load, 0, 0, 16), (jump_if_equal, 0, 1, socket.AF_INET6),
        (leave, 0, 0, 0x50000 | errno.EAFNOSUPPORT), (leave, 0, 0, 0x7FFF0000),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    set_seccomp = 22
    filter_mode = 2
    assert ctypes.CDLL(None).prctl(set_seccomp, filter_mode, struct.pack("HP", len(steps), ctypes.addressof(code))) == 0
    os.execvp(command[0], command)


def main():
    if sys.argv[1:2] == ["--without-ipv6"]:
        exec_without_ipv6(sys.argv[2:])
    cases = [
        ipv6_only, ipv4_only, bare, mixed, recover_ipv4, recover_ipv6, cannot_send, late_ipv4, late_ipv6, renumbered,
        low_mtu, low_path_mtu,
    ]
    cases = {case.__name__: case for case in cases}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--yin", required=True, type=os.path.abspath)
    parser.add_argument("--only", nargs="+", choices=cases, default=cases)
    options = parser.parse_args()
    require_own_namespace()
    has_failed = False
    for name in options.only:
        work = tempfile.mkdtemp(prefix=f"families-{name}-")
        try:
            cases[name](options.yin, work)
        except (AssertionError, OSError, SystemExit, subprocess.SubprocessError) as error:
            has_failed = True
            print(f"FAILED {name}: {error}; see {work}", flush=True)
        else:
            shutil.rmtree(work)
            print(f"passed {name}", flush=True)
    sys.exit(int(has_failed))


if __name__ == "__main__":
    main()
