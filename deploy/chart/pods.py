"""Runs the voters of a rendered chart as Kubernetes would: with its commands, variables, volumes, user and probes.

Each pod has its own network, mounts and processes, and gets a new address at each start. `Machine` has the network,
the names and the volumes; `Pod` does for one pod what a kubelet does. Nothing here knows yin's settings: they all
come from the chart. Call it as root, in namespaces that end with the caller (see accidents.py).
"""

import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import threading
import time
import urllib.request

NETWORK = "10.89.0"
# The machine's own address in the network of the pods.
GATEWAY = f"{NETWORK}.1"
PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# Requests go straight to the pods, whatever proxy the environment names.
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def shell(script):
    subprocess.run(["bash", "-euc", script], check=True)


def child_of(process):
    """The process id of the program that `unshare` or `nsenter` has started."""
    children = pathlib.Path(f"/proc/{process.pid}/task/{process.pid}/children")
    return int(children.read_text())


class Machine:
    """A bridge, the names of the pods, images, and a folder for each Secret, ConfigMap and volume claim."""

    def __init__(self, work, namespace):
        self.work = work
        self.namespace = namespace
        self.names = {}
        self.names_lock = threading.Lock()
        self.hosts = work / "hosts"
        self.hosts.touch()
        shell(f"ip link set lo up; ip link add pods type bridge; ip address add {GATEWAY}/24 dev pods")
        shell("ip link set pods address 02:00:00:00:00:01 up")

    def add_image(self, name, yin):
        """Makes an image like that of deploy/Dockerfile: this machine's files, and `yin` in /usr/local/bin."""
        root = self.image(name)
        upper = root.with_name("upper")
        scratch = root.with_name("scratch")
        root.parent.mkdir(parents=True)
        shell(f"mount -t tmpfs tmpfs {root.parent}; mkdir {root} {upper} {scratch}")
        shell(f"mount -t overlay overlay -o lowerdir=/,upperdir={upper},workdir={scratch} {root}")
        shutil.copy(yin, root / "usr/local/bin/yin")
        # A build for tests may need a library from a home folder.
        libraries = subprocess.run(["ldd", yin], capture_output=True, text=True, check=True).stdout
        for library in re.findall(r"/(\S*librocksdb\S*)", libraries):
            for folder in pathlib.Path(library).parents:
                (root / folder).chmod((root / folder).stat().st_mode | 0o001)

    def image(self, name):
        return self.work / "images" / re.sub(r"\W", "-", name) / "root"

    def folder(self, kind, name):
        folder = self.work / kind / name
        folder.mkdir(parents=True, exist_ok=True)
        return folder

    def store(self, kind, name, files, group):
        """Fills a Secret or a ConfigMap. As in Kubernetes, root owns the files, and the pods' group may read them."""
        for key, text in files.items():
            new = self.folder(kind, name) / f".{key}"
            new.write_text(text)
            os.chown(new, 0, group)
            new.chmod(0o440)
            new.rename(new.with_name(key))

    def publish(self, name, address):
        """Lets a name lead to this address in all pods."""
        with self.names_lock:
            self.names[name] = address
            lines = "".join(f"{address} {name}\n" for name, address in self.names.items())
            # In place and always equally long, because the pods have this very file mounted and may be reading it.
            with open(self.hosts, "r+", encoding="ascii") as hosts:
                hosts.write(f"127.0.0.1 localhost\n{lines}".ljust(1024, "\n"))


class Pod:
    """One pod of a StatefulSet, from its start to its end. `is_ready` is what its probes say."""

    # A new pod's name leads to its former address for this long.
    NAME_DELAY_S = 3

    def __init__(self, machine, stateful_set, number, address):
        self.machine = machine
        self.address = address
        self.name = f"{stateful_set['metadata']['name']}-{number}"
        self.spec = stateful_set["spec"]["template"]["spec"]
        self.container = self.spec["containers"][0]
        self.ports = {port["name"]: port["containerPort"] for port in self.container["ports"]}
        self.url = f"http://{address}:{self.ports['http']}"
        self.log = machine.work / f"{self.name}.log"
        self.claim = machine.folder("claim", f"data-{self.name}")
        self.fields = {
            "metadata.name": self.name,
            "status.podIP": address,
            "metadata.labels['topology.kubernetes.io/zone']": f"zone-{number}",
        }
        self.is_ready = False
        # When it was told to stop, by time.monotonic().
        self.deleted_at = None
        self.has_ended = threading.Event()
        self.process = None
        # What would make Kubernetes restart a container.
        self.faults = []
        self.start_sandbox(number)
        host = f"{self.name}.{stateful_set['spec']['serviceName']}.{machine.namespace}.svc"
        threading.Timer(self.NAME_DELAY_S, machine.publish, [host, address]).start()
        threading.Thread(target=self.run, daemon=True).start()

    def start_sandbox(self, number):
        """Starts the process that holds the pod's namespaces. The root file system there is read-only."""
        root = self.machine.image(self.container["image"])
        mounts = {mount["mountPath"]: self.volume(mount["name"]) for mount in self.container["volumeMounts"]}
        binds = "".join(f"mkdir -p .{path}; mount --bind {folder} .{path}\n" for path, folder in mounts.items())
        script = f"""cd {root}
            {binds}mount --bind {self.machine.hosts} etc/hosts
            mount -t proc proc proc; mount -t sysfs sysfs sys; mount --rbind /dev dev
            mkdir -p old; pivot_root . old; umount -l /old; mount -o remount,bind,ro /
            ip link set lo up; echo started; exec tini -- sleep infinity"""
        command = ["unshare", "--net", "--mount", "--pid", "--kill-child", "bash", "-euc", script]
        self.sandbox = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        if self.sandbox.stdout.readline() != "started\n":
            raise SystemExit(f"pods: the namespaces of {self.name} could not be made")
        self.first_process = child_of(self.sandbox)
        self.link = f"pod{number}"
        # The hardware address follows from the address, so no neighbour remembers a wrong one.
        hardware = f"02:00:00:00:00:{int(self.address.rpartition('.')[2]):02x}"
        inside = f"nsenter --target {self.first_process} --net"
        shell(f"""ip link add {self.link} type veth peer eth0 address {hardware} netns {self.first_process}
            ip link set {self.link} master pods up
            {inside} ip address add {self.address}/24 dev eth0; {inside} ip link set eth0 up""")

    def volume(self, name):
        """The folder behind a volume. A volume that the pod does not list is its claim."""
        volume = next((volume for volume in self.spec["volumes"] if volume["name"] == name), {})
        if "secret" in volume:
            return self.machine.folder("secret", volume["secret"]["secretName"])
        if "configMap" in volume:
            return self.machine.folder("configMap", volume["configMap"]["name"])
        folder = self.claim
        if "emptyDir" in volume:
            shutil.rmtree(self.machine.folder("emptyDir", f"{name}-{self.name}"))
            folder = self.machine.folder("emptyDir", f"{name}-{self.name}")
        os.chown(folder, 0, self.spec["securityContext"]["fsGroup"])
        folder.chmod(0o2770)
        return folder

    def inside(self, command):
        """The command line that runs a command in this pod, as its user and with its variables."""
        variables = {"PATH": PATH, "TINI_SUBREAPER": "1"}
        for variable in self.container["env"]:
            if "value" in variable:
                value = re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], variable["value"])
            else:
                value = self.fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
            variables[variable["name"]] = value
        user = self.spec["securityContext"]
        return [
            *shlex.split(f"nsenter --target {self.first_process} --net --mount --pid"),
            *shlex.split(f"setpriv --reuid {user['runAsUser']} --regid {user['runAsGroup']} --clear-groups"),
            *["--no-new-privs", "env", "--ignore-environment", *map("=".join, variables.items()), *command],
        ]

    def execute(self, *command):
        """`kubectl exec`."""
        return subprocess.run(self.inside(command), capture_output=True, text=True, timeout=120, check=False)

    def spawn(self, command):
        with open(self.log, "a", encoding="utf-8") as log:
            return subprocess.Popen(self.inside(command), stdout=log, stderr=log)

    def run(self):
        """Runs the containers, and asks the probes as often as the chart says."""
        for container in self.spec["initContainers"]:
            if self.spawn(container["command"] + container["args"]).wait() != 0:
                self.faults.append(f"{container['name']} failed")
                return
        # ENTRYPOINT of the image.
        self.process = self.spawn(["tini", "--", "yin", *self.container["args"]])
        startup = self.container["startupProbe"]
        while not self.has_ended.wait(startup["periodSeconds"]) and not self.passes(startup):
            pass
        threading.Thread(target=self.watch_liveness, daemon=True).start()
        for is_ready in self.verdicts(self.container["readinessProbe"]):
            self.is_ready = is_ready

    def watch_liveness(self):
        if not all(self.verdicts(self.container["livenessProbe"], before=True)):
            self.faults.append("the liveness probe failed")

    def verdicts(self, probe, before=False):
        """Yields the probe's verdict after each try, until the pod ends."""
        failures = 0 if before else probe["failureThreshold"]
        while not self.has_ended.is_set():
            failures = 0 if self.passes(probe) else failures + 1
            yield failures < probe["failureThreshold"]
            self.has_ended.wait(probe["periodSeconds"])

    def passes(self, probe):
        if "exec" in probe:
            return self.execute(*probe["exec"]["command"]).returncode == 0
        url = f"http://{self.address}:{self.ports[probe['httpGet']['port']]}{probe['httpGet']['path']}"
        try:
            with HTTP.open(url, timeout=probe["timeoutSeconds"]):
                return True
        except OSError:
            return False

    def problems(self):
        """Why Kubernetes would have restarted a container of this running pod."""
        has_exited = self.process is not None and self.process.poll() is not None
        return self.faults + ([f"yin ended with {self.process.returncode}"] if has_exited else [])

    def delete(self):
        """`kubectl delete pod`: the hook, then SIGTERM. Fails if Kubernetes would have to kill the container."""
        self.deleted_at = time.monotonic()
        end = self.deleted_at + self.spec["terminationGracePeriodSeconds"]
        if "lifecycle" in self.container:
            self.spawn(self.container["lifecycle"]["preStop"]["exec"]["command"]).wait(end - time.monotonic())
        try:
            os.kill(child_of(self.process), signal.SIGTERM)
        except (FileNotFoundError, ProcessLookupError, ValueError):
            # The hook has ended the node already.
            pass
        self.process.wait(end - time.monotonic())
        self.kill()

    def kill(self):
        """Ends all processes of the pod at once, as the loss of its machine does."""
        self.has_ended.set()
        shell(f"ip link delete {self.link}")
        # When the first process ends, the kernel kills all others.
        os.kill(self.first_process, signal.SIGTERM)
        self.sandbox.wait()
