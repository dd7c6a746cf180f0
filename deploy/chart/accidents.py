"""Runs three real nodes as the chart's pods (pods.py), and does to them what Kubernetes does, while a client writes:
all addresses change at once, a disk is emptied, and a rolling upgrade runs.

    accidents.py HELM YIN [OLDER_YIN]

The upgrade goes from the older build to the other one. Without an older build, it only restarts the pods. No
acknowledged write may be lost, and no request may fail during the upgrade. Needs root, and about four minutes.
tests/scripts/chart-check.sh --pods runs it.
"""

import http.client
import json
import os
import pathlib
import random
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
import urllib.request

import yaml

from pods import GATEWAY, HTTP, NETWORK, Machine, Pod

CHART = pathlib.Path(__file__).resolve().parent
CLIP = CHART / "../../tests/fixtures/clip1.mp4"
NAMESPACE = "video"
KEYS = {"access-key": "test", "secret-key": "test-secret-key"}
TIMEOUT_S = 120
# Balancers send requests to a deleted pod for this long. Source: ingress-nginx #3639.
BALANCER_DELAY_S = 5
# The client stops by itself after so many comments.
COMMENTS_MAX = 10_000


def require(is_right, what):
    if not is_right:
        raise SystemExit(f"pods: FAILED: {what}")


def until(what, found):
    """Waits until `found()` returns something true, and returns it."""
    end = time.monotonic() + TIMEOUT_S
    while not (result := found()):
        require(time.monotonic() < end, f"timed out after {TIMEOUT_S} s waiting for {what}")
        time.sleep(0.1)
    return result


def call(url, path, method="GET", **parameters):
    """Sends a request as the app does. Returns the answer, or raises OSError if it is no success."""
    request = urllib.request.Request(f"{url}/douyin/{path}/?{urllib.parse.urlencode(parameters)}", method=method)
    try:
        with HTTP.open(request, timeout=10) as response:
            response = json.load(response)
    except http.client.HTTPException as error:
        raise OSError(repr(error)) from error
    if response["status_code"] != 0:
        raise OSError(response)
    return response


class Release:
    """The chart as it is installed, and the pods of its voters."""

    def __init__(self, helm, machine):
        self.helm = helm
        self.machine = machine
        self.addresses = (f"{NETWORK}.{host}" for host in range(10, 250))
        self.pods = {}

    def apply(self, tag):
        """`helm upgrade --install` with this tag of the image. Running pods stay as they are."""
        values = f"image.tag={tag},s3.endpoint=http://{GATEWAY}:9000,s3.bucket=yin,s3.pathStyle=true"
        command = [self.helm, "template", "yin", CHART, "--namespace", NAMESPACE, "--set", values]
        text = subprocess.check_output([*command, "--values", CHART / "examples/small.yaml"], text=True)
        objects = {found["kind"]: found for found in yaml.safe_load_all(text) if found}
        self.voters = objects["StatefulSet"]
        self.store("configMap", objects["ConfigMap"]["metadata"]["name"], objects["ConfigMap"]["data"])

    def store(self, kind, name, files):
        self.machine.store(kind, name, files, self.voters["spec"]["template"]["spec"]["securityContext"]["fsGroup"])

    def start(self, number, address=None):
        self.pods[number] = Pod(self.machine, self.voters, number, address or next(self.addresses))
        return self.pods[number]

    def wait_until_ready(self):
        def are_ready():
            for pod in self.pods.values():
                require(not pod.problems(), f"{pod.name}: {pod.problems()}")
            return all(pod.is_ready for pod in self.pods.values())

        until("all pods to be ready", are_ready)

    def endpoints(self):
        """The pods to which the Service sends requests now."""
        since = time.monotonic() - BALANCER_DELAY_S
        pods = [pod for pod in list(self.pods.values()) if pod.is_ready]
        return [pod.url for pod in pods if pod.deleted_at is None or pod.deleted_at > since]

    def statuses(self):
        requested = [pod.execute("yin", "status", "--output", "json") for pod in self.pods.values()]
        # 3: it was served, with a warning.
        require(all(done.returncode in [0, 3] for done in requested), [done.stderr for done in requested])
        return [json.loads(done.stdout) for done in requested]

    def have_all_votes(self):
        statuses = self.statuses()
        nodes = sorted(status["node"] for status in statuses)
        return all(sorted(status["voters"]) == nodes for status in statuses)


class Client:
    """Comments on a video, and reads its profile, each time at any pod of the Service. It never tries again."""

    def __init__(self, release):
        self.release = release
        url = release.endpoints()[0]
        self.token = call(url, "user/register", "POST", username="anna", password="secret-1")["token"]
        form = ["--form", f"token={self.token}", "--form", "title=first", "--form", f"data=@{CLIP}"]
        response = subprocess.check_output(["curl", "--silent", "--noproxy", "*", *form, f"{url}/douyin/publish/action/"])
        require(json.loads(response)["status_code"] == 0, f"the upload was refused: {response}")
        self.video = call(url, "feed", token=self.token)["video_list"][0]["id"]
        self.acknowledged = []
        self.failures = []
        threading.Thread(target=self.run, daemon=True).start()

    def any_pod(self):
        urls = self.release.endpoints()
        if not urls:
            raise OSError("no pod is ready")
        return random.choice(urls)

    def run(self):
        for number in range(COMMENTS_MAX):
            comment = {"video_id": self.video, "action_type": 1, "comment_text": f"comment {number}"}
            try:
                call(self.any_pod(), "comment/action", "POST", token=self.token, **comment)
                self.acknowledged.append(comment["comment_text"])
                call(self.any_pod(), "user", token=self.token)
            except OSError as error:
                self.failures.append(str(error))
            time.sleep(0.05)

    def require_nothing_lost(self, after):
        """Waits for 20 more writes. Then each pod must have each acknowledged comment, once."""
        count = len(self.acknowledged)
        until("writes to go on", lambda: len(self.acknowledged) >= count + 20)
        acknowledged = set(self.acknowledged)
        for pod in self.release.pods.values():
            comments = call(pod.url, "comment/list", token=self.token, video_id=self.video)["comment_list"]
            texts = [comment["content"] for comment in comments]
            require(acknowledged <= set(texts), f"{pod.name} lacks {sorted(acknowledged - set(texts))}")
            require(len(texts) == len(set(texts)), f"{pod.name} has a comment twice")
            verified = pod.execute("yin", "verify")
            require(verified.returncode == 0, f"{pod.name}: {verified.stdout}{verified.stderr}")
        print(f"  {after}: each pod has all {len(acknowledged)} acknowledged comments", flush=True)


def found_cluster(release):
    """Does what deploy/kubernetes.sh does the first time."""
    release.store("secret", "yin-s3", KEYS)
    for number in range(release.voters["spec"]["replicas"]):
        release.start(number)
    pods = release.pods.values()
    until("empty pods to wait", lambda: all(pod.log.exists() and "no data" in pod.log.read_text() for pod in pods))
    made = release.pods[0].execute("bash", "-c", 'yin init --zone "$YIN_ZONE" --uses 1000000 --ttl-hours 876000')
    require(made.returncode == 0, made.stderr)
    release.store("secret", "yin-join", {"token": made.stdout})
    release.wait_until_ready()
    until("all pods to vote", release.have_all_votes)


def restart_all_at(release, addresses):
    for pod in release.pods.values():
        pod.kill()
    for number, address in zip(list(release.pods), addresses):
        release.start(number, address)
    release.wait_until_ready()


def empty_disk_of_leader(release):
    statuses = release.statuses()
    number = next(number for number, status in enumerate(statuses) if status["node"] == status["leader"])
    release.pods[number].kill()
    shutil.rmtree(release.pods[number].claim)
    release.start(number)
    release.wait_until_ready()
    # docs/guides/kubernetes.md tells operators that they may replace the next pod now.
    require(release.have_all_votes(), "the new pod is ready, but has no vote")
    require(release.statuses()[number]["cluster_id"] == statuses[0]["cluster_id"], "it founded another cluster")


def roll_out(release):
    """Replaces one pod after the other, the last one first, as a StatefulSet does."""
    for number in sorted(release.pods, reverse=True):
        release.pods[number].delete()
        release.start(number)
        release.wait_until_ready()
        time.sleep(release.voters["spec"]["minReadySeconds"])


def play(release):
    release.apply("old")
    found_cluster(release)
    client = Client(release)
    client.require_nothing_lost("founded")

    restart_all_at(release, release.addresses)
    client.require_nothing_lost("all pods got new addresses at once")
    require(client.failures, "the client noticed nothing of this, so it cannot see failures")
    addresses = [pod.address for pod in release.pods.values()]
    restart_all_at(release, addresses[1:] + addresses[:1])
    client.require_nothing_lost("each pod got the address of another one")

    empty_disk_of_leader(release)
    client.require_nothing_lost("the leader's disk was emptied")

    level = release.statuses()[0]["level"]
    writes = len(client.acknowledged)
    client.failures.clear()
    release.apply("new")
    roll_out(release)
    require(not client.failures, f"{len(client.failures)} requests failed in the upgrade: {client.failures[:5]}")
    client.require_nothing_lost(f"upgraded during {len(client.acknowledged) - writes} writes, no request failed")
    print(f"  feature level {level} before the upgrade, {release.statuses()[0]['level']} after it")


def main(work, helm, yin, older_yin=None):
    machine = Machine(pathlib.Path(work), NAMESPACE)
    keys = {"YIN_S3_ACCESS_KEY": KEYS["access-key"], "YIN_S3_SECRET_KEY": KEYS["secret-key"]}
    with open(machine.work / "s3.log", "w", encoding="utf-8") as log:
        command = [yin, "dev", "s3", "--listen", f"{GATEWAY}:9000", "--dir", machine.work / "s3"]
        subprocess.Popen(command, env=keys, stdout=log, stderr=log)
    machine.add_image("registry.example/yin:old", older_yin or yin)
    machine.add_image("registry.example/yin:new", yin)
    play(Release(helm, machine))


def main_in_namespaces(arguments):
    """Runs `main` as the first process of namespaces of its own. So all pods, mounts and networks end with it."""
    work = pathlib.Path(tempfile.mkdtemp(prefix="yin-pods-"))
    unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
    if subprocess.run([*unshare, sys.executable, __file__, work, *arguments], check=False).returncode != 0:
        sys.exit(f"pods: the logs and disks are in {work}")
    shutil.rmtree(work)


if __name__ == "__main__":
    if os.getpid() == 1:
        main(*sys.argv[1:])
    else:
        main_in_namespaces(sys.argv[1:])
