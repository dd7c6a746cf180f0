#!/usr/bin/env python3
"""Measures what videos and uploads cost in a zone far from the bucket, in two builds of yin. Needs root and ffmpeg.

The bucket and one voter have their own network namespace. The learners and the clients share that of this process,
which delays and counts the IP packets in between. Run it in a new network namespace, as `make bench-zones` does.
"""
import argparse
import asyncio
import collections
import concurrent.futures
import contextlib
import json
import os
import pathlib
import shutil
import signal
import statistics
import subprocess
import tempfile
import time
import urllib.parse
import urllib.request

from availability import Cluster, Network, until

HOME, FAR = 1, 9
BUCKET_PORT = 9000
ROUND_TRIP = 0.1
SMALL_CLIP = pathlib.Path(__file__).resolve().parents[2] / "node/load/clip.mp4"
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Link(Network):
    """The link between the zones. It queues 100 ms of packets."""

    def __init__(self, subnet, stack):
        super().__init__(subnet, stack)
        self.bytes, self.bytes_per_second = collections.Counter(), float("inf")

    def route(self, source):
        packet, now = os.read(self.devices[source], 2048), time.monotonic()
        sent = max(now, self.busy_until.get(source, 0)) + len(packet) / self.bytes_per_second
        if packet[0] >> 4 != 4 or sent - now > 0.1:
            return
        self.busy_until[source] = sent
        self.bytes[source] += len(packet)
        if BUCKET_PORT.to_bytes(2, "big") in (packet[20:22], packet[22:24]):
            self.bytes["bucket"] += len(packet)
        self.loop.call_at(sent + self.delay, self.deliver, packet)


class Site(Cluster):
    """Node 0 is the voter."""

    async def create(self):
        config = '[cluster]\nprofile = "wan"\n[media]\njobs_max = 0\n'
        pathlib.Path(self.directory, "yin.toml").write_text(config, encoding="utf-8")
        self.bucket_address, self.login = f"{self.network.address(HOME)}:{BUCKET_PORT}", {}
        self.bucket = self.spawn(HOME, [self.program, "dev", "s3", "--dir", "s3", "--listen", self.bucket_address])
        init = [self.program, "init", "--data", "0", "--uses", "9", "--zone", "home"]
        self.token = subprocess.run(init, cwd=self.directory, check=True, capture_output=True).stdout.decode()
        await self.add([0], "home")
        _, user = await self.call(0, "POST /douyin/user/register/", b"username=anna&password=a-long-password")
        self.login = {"Authorization": f"Bearer {json.loads(user)['token']}", "Tus-Resumable": "1.0.0"}

    def address(self, node, port):
        return f"{self.network.address(FAR if node else HOME)}:{port + node}"

    async def add(self, nodes, zone):
        for node in nodes:
            join = f"--may-vote false --join {self.address(0, 7000)} --token {self.token}" if node else ""
            arguments = f"""serve --config yin.toml --data {node} --zone {zone} --http-listen {self.address(node, 8000)}
                --cluster-listen {self.address(node, 7000)} --s3-endpoint http://{self.bucket_address} --s3-path-style {join}"""
            self.processes[node] = self.spawn(FAR if node else HOME, [self.program, *arguments.split()])
            await until(f"node {node}", lambda: self.get(node, "/readyz"))
        # Several rounds of gossip.
        await asyncio.sleep(6)

    async def call(self, node, route, body=None, **headers):
        """Returns the headers and the body of a successful response."""
        method, path = route.split()
        headers = self.login | {name.replace("_", "-"): str(value) for name, value in headers.items()}
        request = urllib.request.Request(f"http://{self.address(node, 8000)}{path}", body, headers, method=method)

        def exchange():
            with OPENER.open(request, timeout=10) as response:
                return response.headers, response.read()

        return await asyncio.to_thread(exchange)

    async def get(self, node, path):
        with contextlib.suppress(OSError):
            return (await self.call(node, f"GET {path}"))[1]

    async def upload(self, node, clip):
        """Returns the path of the new video."""
        headers, _ = await self.call(node, "POST /v1/uploads", b"", Upload_Length=len(clip))
        upload = headers["location"].split("/")[-1]
        await self.call(node, f"PATCH /v1/uploads/{upload}", clip, Upload_Offset=0, Content_Type="application/offset+octet-stream")
        body = json.dumps({"upload_id": upload, "title": "t"}).encode()
        _, video = await self.call(node, "POST /v1/videos", body, Content_Type="application/json")
        return urllib.parse.urlparse(json.loads(video)["play_url"]).path

    async def publish(self, clip):
        """Returns the path and the bytes of a new video that no learner has cached."""
        link = self.network
        delay, link.delay = link.delay, 0
        path = await self.upload(0, clip)
        video = (await self.call(0, f"GET {path}"))[1]
        link.delay = delay
        link.bytes.clear()
        return path, video

    async def watch(self, nodes, path, video):
        """Plays a video at these nodes at once, and returns at how many it was correct."""
        return (await asyncio.gather(*(self.get(node, path) for node in nodes))).count(video)


async def seconds(work):
    began = time.monotonic()
    await work
    return time.monotonic() - began


async def uploads(site, clip):
    link, times = site.network, []
    # The difference between two latencies excludes the CPU time.
    for link.delay in (0.05, 0.25):
        times.append(statistics.median([await seconds(site.upload(1, SMALL_CLIP.read_bytes())) for _ in range(3)]))
    yield f"round trips of a small resumable upload: {(times[1] - times[0]) / 0.4:.1f}"
    link.delay = ROUND_TRIP / 2
    link.bytes.clear()
    await site.upload(1, clip)
    yield f"transfers of a resumable upload to or from the bucket: {link.bytes['bucket'] / len(clip):.2f}"


async def copies(site, clip):
    for count in (4, 8):
        await site.add(range(len(site.processes), count + 1), "far")
        nodes = range(1, count + 1)
        for order, groups in (("at once", [nodes]), ("in turn", [[it] for it in nodes])):
            path, video = await site.publish(clip)
            correct = sum([await site.watch(group, path, video) for group in groups])
            yield f"copies that enter {count} nodes {order}: {site.network.bytes[HOME] / len(video):.2f}, {correct} correct"
    paths = [(await site.publish(SMALL_CLIP.read_bytes()))[0] for _ in range(9)]
    times = [await seconds(site.call(1, f"GET {path}")) for path in paths]
    yield f"median time for a small cold video: {statistics.median(times) * 1000:.0f} ms"


async def writes(site, clip):
    """Videos and the log share a link of 20 Mbit/s, between the leader and a node of its own zone."""
    await site.add([9], "home")
    link, (path, video), times = site.network, await site.publish(clip), []
    link.delay, link.bytes_per_second = 0.001, 2_500_000
    playing = asyncio.ensure_future(site.watch([9], path, video))
    while not playing.done():
        body = json.dumps({"bio": str(len(times))}).encode()
        times.append(await seconds(site.call(9, "PATCH /v1/me", body, Content_Type="application/json")) * 1000)
    link.delay, link.bytes_per_second = ROUND_TRIP / 2, float("inf")
    yield f"writes on a link full of video: median {statistics.median(times):.0f} ms, at most {max(times):.0f}, {await playing} correct"


async def failures(site, clip):
    path, video = await site.publish(clip)
    for node in (7, 8):
        site.processes[node].send_signal(signal.SIGSTOP)
    began, correct = time.monotonic(), await site.watch([1], path, video)
    yield f"a cold video with two frozen peers: {time.monotonic() - began:.1f} s, {correct} correct"
    site.bucket.kill()
    yield f"then without the bucket: plays at {await site.watch(range(2, 7), path, video)} of 5 other nodes"


async def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--yin", required=True, type=os.path.abspath)
    parser.add_argument("--before", type=os.path.abspath, help="an older build")
    options = parser.parse_args()
    asyncio.get_running_loop().set_default_executor(concurrent.futures.ThreadPoolExecutor(8))
    noise = "-f lavfi -i color=s=320x240:d=4,noise=alls=60:allf=t -preset ultrafast -b:v 8M -maxrate 8M -bufsize 1M"
    with tempfile.NamedTemporaryFile(suffix=".mp4") as file:
        subprocess.check_call(["ffmpeg", "-nostdin", "-v", "error", "-y", *noise.split(), file.name])
        clip = file.read()
    print(f"a video of {len(clip) / 1e6:.1f} MB, a round trip of {ROUND_TRIP * 1000:.0f} ms")
    for subnet, name in enumerate(it for it in ("yin", "before") if getattr(options, it)):
        directory = tempfile.mkdtemp(prefix=f"zones-{name}-")
        with contextlib.ExitStack() as stack:
            site = Site(getattr(options, name), Link(subnet, stack), directory, stack, True)
            await site.create()
            await site.add([1], "far")
            for measure in (uploads, copies, writes, failures):
                async for result in measure(site, clip):
                    print(f"{name:7} {result}", flush=True)
        # After an error, the logs remain.
        shutil.rmtree(directory)


asyncio.run(main())
