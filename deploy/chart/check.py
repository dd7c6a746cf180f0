"""Renders the chart with real Helm and each file in examples/, and checks the result against Kubernetes' schemas.

Run it with tests/scripts/chart-check.sh, which gets Helm and the schemas. Each template is also broken on purpose: a check
that accepts the broken copy would prove nothing.
"""

import copy
import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

import jsonschema
import kubernetes_validate
import yaml

CHART = pathlib.Path(__file__).parent
EXAMPLES = sorted((CHART / "examples").glob("*.yaml"))
# The oldest version that the chart allows, and the newest known one.
VERSIONS = ["1.27", kubernetes_validate.latest_version()]

# Kubernetes rejects an upgrade that changes these fields of a StatefulSet. They are those of the first version, for
# the release "yin" and examples/small.yaml. Do not change them.
FIXED_FIELDS = {
    "selector": {
        "matchLabels": {
            "app.kubernetes.io/name": "yin",
            "app.kubernetes.io/instance": "yin",
            "app.kubernetes.io/component": "voter",
        }
    },
    "serviceName": "yin-nodes",
    "podManagementPolicy": "Parallel",
    "volumeClaimTemplates": [
        {
            "metadata": {"name": "data"},
            "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "20Gi"}}},
        }
    ],
}

# The part of the Prometheus Operator's schema that the chart uses. kubernetes-validate does not have it.
SERVICE_MONITOR = {
    "type": "object",
    "required": ["selector", "endpoints"],
    "additionalProperties": False,
    "properties": {
        "selector": {"type": "object", "required": ["matchLabels"]},
        "endpoints": {
            "type": "array",
            "items": {
                "type": "object",
                "additionalProperties": False,
                "properties": {
                    "port": {"type": "string"},
                    "interval": {"type": "string", "pattern": "^[0-9]+(ms|s|m|h)$"},
                    "authorization": {
                        "type": "object",
                        "additionalProperties": False,
                        "properties": {"type": {}, "credentials": {"type": "object", "required": ["name", "key"]}},
                    },
                    "relabelings": {"type": "array", "items": {"type": "object"}},
                },
            },
        },
    },
}

# For each template: a text, and what breaks the result in its place.
BREAKS = {
    "NOTES.txt": ('include "yin.name"', 'include "yin.nome"'),
    "_checks.tpl": ("(len $longest) 52 }}", "(len $longest) 2 }}"),
    "_names.tpl": ('define "yin.labels"', 'define "yin.lables"'),
    "_pod.tpl": ("failureThreshold: 43200", "failureTreshold: 43200"),
    "_previous.tpl": ('define "yin.previousPods"', 'define "yin.previousPod"'),
    "autoscaler.yaml": ("maxReplicas: {{", "maxReplica: {{"),
    "budget.yaml": ("maxUnavailable: 1", "maxUnavailable: [1]"),
    "ingress.yaml": ("pathType: Prefix", "path_type: Prefix"),
    "learners.yaml": ("replicas: {{ .Values.learners.replicas }}", "replicas: some"),
    "network-policy.yaml": ("policyTypes: [Ingress]", "policyTypes: Ingress"),
    "service-monitor.yaml": ("- port: admin", "- ports: admin"),
    "services.yaml": ("publishNotReadyAddresses: true", 'publishNotReadyAddresses: "yes"'),
    "voters.yaml": ("minReadySeconds: 10", "minReadySeconds: 10s"),
}


class Rejected(Exception):
    """Helm or a check refuses the chart."""


class Helm:
    """The program `helm` at this path."""

    def __init__(self, program):
        self.program = program

    def run(self, *arguments):
        done = subprocess.run([self.program, *map(str, arguments)], capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Rejected(done.stdout + done.stderr)
        return done.stdout

    def lint(self, chart, values):
        self.run("lint", chart, "--values", values)

    def render(self, chart, values):
        """Returns the objects that Helm would send to Kubernetes."""
        text = self.run("template", "yin", chart, "--namespace", "video", "--values", values)
        try:
            return [found for found in yaml.safe_load_all(text) if found]
        except yaml.YAMLError as error:
            raise Rejected(str(error)) from error


def require(is_right, what):
    if not is_right:
        raise Rejected(what)


ACCEPTED = set()


def check_schemas(objects):
    """Checks each object once, because that is slow."""
    for found in objects:
        text = json.dumps(found, sort_keys=True)
        if text in ACCEPTED:
            continue
        name = f"{found['kind']} {found['metadata']['name']}"
        try:
            if found["kind"] == "ServiceMonitor":
                jsonschema.validate(found["spec"], SERVICE_MONITOR)
            for version in VERSIONS if found["kind"] != "ServiceMonitor" else []:
                kubernetes_validate.validate(found, version, strict=True)
        except (jsonschema.ValidationError, kubernetes_validate.ValidationError) as error:
            raise Rejected(f"{name}: {error}") from error
        ACCEPTED.add(text)


def of_kind(objects, kind):
    return [found for found in objects if found["kind"] == kind]


def selects(selector, labels):
    return selector.items() <= labels.items()


def check_sets(objects):
    """What schemas do not see in the sets of pods."""
    scaled = {scaler["spec"]["scaleTargetRef"]["name"] for scaler in of_kind(objects, "HorizontalPodAutoscaler")}
    for found in of_kind(objects, "StatefulSet"):
        name = found["metadata"]["name"]
        spec = found["spec"]
        pod = spec["template"]["spec"]
        labels = spec["template"]["metadata"]["labels"]
        require(selects(spec["selector"]["matchLabels"], labels), f"{name} does not select its own pods")
        require(("replicas" in spec) != (name in scaled), f"{name}: either `replicas` or an autoscaler decides")
        is_voter = labels["app.kubernetes.io/component"] == "voter"
        environment = {variable["name"]: variable.get("value") for variable in pod["containers"][0]["env"]}
        require(environment["YIN_MAY_VOTE"] == str(is_voter).lower(), f"{name}: wrong YIN_MAY_VOTE")
        require(is_voter == bool(spec.get("volumeClaimTemplates")), f"{name}: only voters keep their disks")
        hook = pod["containers"][0]["lifecycle"]["preStop"]["exec"]["command"]
        require("YIN_DRAIN_FORCE=true" in hook, f"{name}: a stopping pod drains even if that costs the majority")
        require(is_voter != ("--retire" in hook), f"{name}: only learners leave the cluster when they stop")
        require(not (is_voter and name in scaled), f"{name}: voters must not scale")
        volumes = {volume["name"] for volume in pod["volumes"]}
        volumes |= {claim["metadata"]["name"] for claim in spec.get("volumeClaimTemplates", [])}
        containers = [pod["initContainers"][0], pod["containers"][0]]
        mounts = {mount["name"] for container in containers for mount in container["volumeMounts"]}
        shared = [volume["name"] for volume in pod["volumes"] if "configMap" in volume]
        require(shared == ["hold"], f"{name}: a change of {shared} would reach pods that were not replaced")
        require(mounts == volumes, f"{name}: mounts {mounts}, but has the volumes {volumes}")


def check_references(objects):
    """Names and labels by which one object means another."""
    pods = [found["spec"]["template"] for found in of_kind(objects, "StatefulSet")]
    services = {found["metadata"]["name"]: found for found in of_kind(objects, "Service")}
    for name, service in services.items():
        ports = {port["targetPort"] for port in service["spec"]["ports"]}
        for pod in pods:
            require(selects(service["spec"]["selector"], pod["metadata"]["labels"]), f"service {name} misses pods")
            known = {port["name"] for port in pod["spec"]["containers"][0]["ports"]}
            require(ports <= known, f"service {name}: the pods have no ports {ports - known}")
    for found in of_kind(objects, "StatefulSet"):
        require(found["spec"]["serviceName"] in services, "the service of a StatefulSet is missing")
    for budget in of_kind(objects, "PodDisruptionBudget"):
        wanted = budget["spec"]["selector"]["matchLabels"]
        count = sum(selects(wanted, pod["metadata"]["labels"]) for pod in pods)
        require(count == 1, f"{budget['metadata']['name']} covers {count} sets")
    for monitor in of_kind(objects, "ServiceMonitor"):
        wanted = monitor["spec"]["selector"]["matchLabels"]
        found = [it for it in services.values() if selects(wanted, it["metadata"]["labels"])]
        ports = {port["name"] for service in found for port in service["spec"]["ports"]}
        require(len(found) == 1 and "admin" in ports, "the ServiceMonitor finds no admin port")


def check_environment(objects, source):
    """Each YIN_ variable must be one that `yin` reads."""
    known = set(re.findall(r'env = "(YIN_\w+)"', source))
    known |= {"YIN_S3_ACCESS_KEY_FILE", "YIN_S3_SECRET_KEY_FILE"}
    for found in of_kind(objects, "StatefulSet"):
        variables = {it["name"] for it in found["spec"]["template"]["spec"]["containers"][0]["env"]}
        strange = {name for name in variables if name.startswith("YIN_")} - known
        require(not strange, f"yin does not read {sorted(strange)}")


def fixed_fields(objects):
    voters = next(found for found in of_kind(objects, "StatefulSet") if found["metadata"]["name"] == "yin")
    return {field: voters["spec"][field] for field in FIXED_FIELDS}


def check_rules(objects):
    check_sets(objects)
    check_references(objects)


def check(objects):
    check_schemas(objects)
    check_rules(objects)


def broken_chart(folder, path, text, broken):
    """Copies the chart, with another text in one file."""
    chart = folder / "yin"
    shutil.rmtree(chart, ignore_errors=True)
    shutil.copytree(CHART, chart)
    old = (chart / path).read_text()
    require(text in old, f"{path} has no {text!r} any more: change BREAKS in check.py")
    (chart / path).write_text(old.replace(text, broken))
    return chart


def check_breaks(helm, folder):
    """Each template must be refused with at least one of the examples when it is broken."""
    templates = {path.name for path in (CHART / "templates").iterdir()}
    require(templates == set(BREAKS), f"BREAKS in check.py needs exactly {sorted(templates)}")
    for name, (text, broken) in BREAKS.items():
        chart = broken_chart(folder, f"templates/{name}", text, broken)
        reason = None
        for values in EXAMPLES:
            try:
                check(helm.render(chart, values))
            except Rejected as error:
                reason = str(error).strip().splitlines()[0]
                break
        require(reason, f"a broken {name} was accepted, so the checks of it mean nothing")
        print(f"  broken {name}: refused ({reason[:90]})")


def check_rules_can_fail(objects):
    """The rules of this file must be able to fail, too."""

    def voters(found):
        return next(it for it in of_kind(found, "StatefulSet") if it["metadata"]["name"] == "yin")["spec"]

    def rename_label(found):
        voters(found)["template"]["metadata"]["labels"]["app.kubernetes.io/name"] = "yang"

    def scale_voters(found):
        of_kind(found, "HorizontalPodAutoscaler")[0]["spec"]["scaleTargetRef"]["name"] = "yin"

    def rename_port(found):
        of_kind(found, "Service")[0]["spec"]["ports"][0]["targetPort"] = "web"

    def drop_service(found):
        voters(found)["serviceName"] = "yin-node"

    def drop_volume(found):
        voters(found)["template"]["spec"]["volumes"].pop()

    for corrupt in (rename_label, scale_voters, rename_port, drop_service, drop_volume):
        corrupted = copy.deepcopy(objects)
        corrupt(corrupted)
        try:
            check_rules(corrupted)
        except Rejected:
            continue
        raise Rejected(f"the check accepted {corrupt.__name__}")


def main(program):
    helm = Helm(program)
    node = CHART / "../../node/src"
    source = "".join(path.read_text() for path in [node / "config/flags.rs", *node.glob("cli/*.rs")])
    require(len(EXAMPLES) >= 5, "at least five examples")
    for values in EXAMPLES:
        helm.lint(CHART, values)
        objects = helm.render(CHART, values)
        check(objects)
        check_environment(objects, source)
        print(f"  {values.name}: {len(objects)} objects")
        if values.name == "small.yaml":
            require(fixed_fields(objects) == FIXED_FIELDS, "an upgrade would fail: see FIXED_FIELDS in check.py")
        if values.name == "load.yaml":
            check_rules_can_fail(objects)
    with tempfile.TemporaryDirectory() as folder:
        folder = pathlib.Path(folder)
        # A later version must render the same fixed fields, and restart no pod.
        old = helm.render(CHART, CHART / "examples/web.yaml")
        new = broken_chart(folder, "Chart.yaml", "\nversion: ", "\nversion: 9")
        new = helm.render(new, CHART / "examples/web.yaml")
        require(old != new, "the version of the chart is nowhere")
        require(fixed_fields(old) == fixed_fields(new), "a new version of the chart could not be installed")
        pods = [[it["spec"]["template"] for it in of_kind(found, "StatefulSet")] for found in (old, new)]
        require(pods[0] == pods[1], "a new version of the chart alone restarts all pods")
        five = folder / "five.yaml"
        five.write_text((CHART / "examples/web.yaml").read_text() + "voters: {replicas: 5}\n")
        more = [it["spec"]["template"] for it in of_kind(helm.render(CHART, five), "StatefulSet")]
        require(more == pods[0], "adding pods restarts all pods")
        check_breaks(helm, folder)


if __name__ == "__main__":
    try:
        main(sys.argv[1])
    except Rejected as refused:
        sys.exit(f"chart: {refused}")
