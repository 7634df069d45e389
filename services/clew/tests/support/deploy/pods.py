"""Plays the part of Kubernetes: starts the pods that rendered manifests describe, as processes of this
machine, each with an address of its own on loopback.

Arguments, settings, variables, ports and probes are the manifests'. What differs is only what Kubernetes
itself would provide: names in DNS become addresses, volumes become folders, and a container that listens
everywhere listens on its pod's address, since all pods share one network here.
"""

import base64
import contextlib
import os
import pathlib
import random
import re
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import urllib.request

import chart
from cluster import wait_until
from harness import BINARY, clean_env, http, run_clew

NAMESPACE = "tracing"


class Pod:
    """One pod: its container `clew` (or the prober's) as a process."""

    def __init__(self, nodes, owner, name, ip):
        self.nodes = nodes
        self.owner = owner
        self.name = name
        self.ip = ip
        template = owner["spec"]["template"] if owner["kind"] != "Pod" else owner
        self.spec = template["spec"]
        self.labels = template["metadata"]["labels"]
        (self.container,) = self.spec["containers"]
        self.role = self.labels["app.kubernetes.io/component"]
        self.dir = nodes.dir / name
        self.process = None
        self.env, self.folders = {}, {}
        self.log = nodes.dir / f"{name}.log"

    @property
    def ports(self):
        return {port["name"]: port["containerPort"] for port in self.container.get("ports", [])}

    @property
    def url(self):
        return f"http://{self.ip}:{self.ports['http']}"

    def _volumes(self):
        """Folders for the mounts: path in the container -> folder here."""
        kinds = {volume["name"]: volume for volume in self.spec.get("volumes", [])}
        folders = {}
        for mount in self.container.get("volumeMounts", []):
            volume = kinds.get(mount["name"], {})
            claim = volume.get("persistentVolumeClaim")
            folder = self.nodes.dir / "claims" / claim["claimName"] if claim else self.dir / mount["name"]
            folder.mkdir(parents=True, exist_ok=True)
            if "configMap" in volume:
                found = chart.named(self.nodes.objects, "ConfigMap", volume["configMap"]["name"])
                for key, text in found["data"].items():
                    (folder / key).write_text(self._placed(text, folders))
            secret = volume.get("secret", {})
            for item in secret.get("items", []):
                if (text := self._secret(secret["secretName"], item["key"], secret.get("optional"))) is not None:
                    (folder / item["path"]).write_text(text)
            folders[mount["mountPath"]] = folder
        # Settings name folders that may be mounted after them.
        for path, folder in folders.items():
            for file in folder.glob("*.yaml") if path == "/etc/clew" else ():
                file.write_text(self._placed(file.read_text(), folders))
        return folders

    def _secret(self, name, key, optional=False):
        if optional and name not in [each["metadata"]["name"] for each in chart.of_kind(self.nodes.objects, "Secret")]:
            return None
        found = chart.named(self.nodes.objects, "Secret", name)
        return found["stringData"][key] if "stringData" in found else base64.b64decode(found["data"][key]).decode()

    def _placed(self, text, folders):
        """The text with what Kubernetes provides filled in."""
        text = self.nodes.resolve(text)
        text = text.replace("0.0.0.0:", f"{self.ip}:").replace("127.0.0.1:", f"{self.ip}:")
        for path, folder in folders.items():
            text = re.sub(rf"(?<![\w/-]){re.escape(path)}(?![\w-])", str(folder), text)
        return text

    def _field(self, path):
        if found := re.fullmatch(r"metadata\.labels\['(.*)'\]", path):
            return self.labels.get(found[1], "")
        return {"metadata.name": self.name, "status.podIP": self.ip,
                "metadata.namespace": NAMESPACE}[path]

    def start(self):
        folders = self._volumes()
        env = {}
        for variable in self.container.get("env", []):
            if "value" in variable:
                text = variable["value"]
                for name, value in env.items():
                    text = text.replace(f"$({name})", value)
            else:
                source = variable["valueFrom"]
                secret = source.get("secretKeyRef")
                text = (self._secret(secret["name"], secret["key"], secret.get("optional")) if secret
                        else self._field(source["fieldRef"]["fieldPath"]))
            if text is not None:
                env[variable["name"]] = text
        env = {name: self._placed(text, folders) for name, text in env.items()}
        self.env, self.folders = env, folders
        arguments = [self._placed(each, folders) for each in self.container["args"]]
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen([BINARY, *arguments], stdout=log, stderr=log,
                                            env=clean_env(env), cwd=self.nodes.dir)
        return self

    def exec(self, *arguments):
        """Runs `clew` as `kubectl exec` does, with the variables of the container."""
        return run_clew(*arguments, env=self.env, timeout=120)

    def probe(self, kind):
        """Whether a probe is good, as the kubelet sees it."""
        probe = self.container[kind]
        if "exec" in probe:
            arguments = [self._placed(each, self.folders) for each in probe["exec"]["command"][1:]]
            return run_clew(*arguments, env=self.env).returncode == 0
        with contextlib.suppress(OSError):
            if "tcpSocket" in probe:
                socket.create_connection((self.ip, self.ports[probe["tcpSocket"]["port"]]), 5).close()
                return True
            get = probe["httpGet"]
            url = f"{get.get('scheme', 'http').lower()}://{self.ip}:{self.ports[get['port']]}{get['path']}"
            # The kubelet checks no certificates.
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            with urllib.request.urlopen(url, timeout=5, context=context) as response:
                return response.status == 200
        return False

    def wait_for(self, probe):
        def good():
            if (code := self.process.poll()) is not None:
                raise RuntimeError(f"{self.name} ended with {code}: {self.tail()}")
            return self.probe(probe)
        try:
            wait_until(good, f"{self.name}: {probe}")
        except AssertionError as error:
            logs = "".join(f"\n{pod.name}:\n{pod.tail()}" for pod in self.nodes.pods if pod.process)
            raise AssertionError(f"{error}{logs}") from error

    def wait_ready(self):
        self.wait_for("readinessProbe")

    def wait(self, timeout=120):
        """The exit code of a pod that ends, and what it said."""
        code = self.process.wait(timeout)
        return code, self.log.read_text()

    def tail(self):
        return self.log.read_text()[-2000:] if self.log.exists() else ""

    def stop(self):
        """SIGTERM, and no more than the grace period; the exit code."""
        self.process.send_signal(signal.SIGTERM)
        return self.process.wait(self.spec["terminationGracePeriodSeconds"])

    def kill(self):
        if self.process is not None and self.process.poll() is None:
            self.process.kill()
            self.process.wait(30)


class Nodes:
    """The pods of a rendered release."""

    def __init__(self, objects):
        self.objects = objects
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="clew-pods-"))
        # Of the 16 million addresses of loopback, one that hardly anybody else has.
        self.net = f"127.{random.randrange(10, 250)}.{random.randrange(1, 250)}"
        self.count = 0
        self.pods = []
        self.describe(objects)

    def describe(self, objects):
        """Adds the pods of a rendered release. Pods that are there already keep address and disk, as in an
        upgrade; those that the release no longer has are stopped."""
        self.objects = objects
        before, self.pods = {pod.name: pod for pod in self.pods}, []
        for each in chart.of_kind(objects, "StatefulSet", "Deployment"):
            role = each["metadata"]["labels"]["app.kubernetes.io/component"]
            for ordinal in range(each["spec"].get("replicas", 1)):
                name = f"{each['metadata']['name']}-{ordinal}"
                was = before.pop(name, None)
                if was is not None and was.process is not None and was.process.poll() is None:
                    was.stop()
                self.add(each, name, was and was.ip)
        for pod in before.values():
            pod.kill()

    def roll(self, objects):
        """Replaces one pod after the other by that of an upgrade, and yields each when it is ready. Secrets keep
        their data, as when Helm finds them in the cluster."""
        secrets = {each["metadata"]["name"]: each for each in chart.of_kind(self.objects, "Secret")}
        self.objects = [secrets.get(each["metadata"]["name"], each) if each["kind"] == "Secret" else each
                        for each in objects]
        for at, old in enumerate(self.pods):
            assert old.stop() == 0, old.tail()
            owner = chart.named(objects, old.owner["kind"], old.owner["metadata"]["name"])
            self.pods[at] = Pod(self, owner, old.name, old.ip)
            self.pods[at].start().wait_ready()
            yield self.pods[at]

    def add(self, owner, name, ip=None):
        self.count += ip is None
        pod = Pod(self, owner, name, ip or f"{self.net}.{self.count}")
        self.pods.append(pod)
        return pod

    def of(self, role):
        return [pod for pod in self.pods if pod.role == role]

    def resolve(self, text):
        """Names of pods and services become addresses."""
        suffix = f".{NAMESPACE}.svc.cluster.local"
        for service in chart.of_kind(self.objects, "Service"):
            name = service["metadata"]["name"]
            selector = service["spec"]["selector"].items()
            behind = [pod for pod in self.pods if all(pod.labels.get(k) == v for k, v in selector)]
            if service["spec"].get("clusterIP") == "None":
                for pod in behind:
                    text = text.replace(f"{pod.name}.{name}{suffix}", pod.ip)
            elif behind:
                text = re.sub(rf"(?<![\w.-]){re.escape(name + suffix)}", behind[0].ip, text)
                # A service leads to the port of the same name in the pod.
                for port in service["spec"]["ports"]:
                    assert behind[0].ports[port["targetPort"]] == port["port"]
        return text

    def start(self):
        for pod in self.pods:
            pod.start()
        for pod in self.pods:
            pod.wait_for("livenessProbe")
        for pod in self.pods:
            pod.wait_ready()
        return self

    def run(self, owner):
        """Runs a pod to its end, as a hook or a test: its exit code and what it said."""
        pod = self.add(owner, owner["metadata"]["name"])
        try:
            return pod.start().wait()
        finally:
            pod.kill()
            self.pods.remove(pod)

    def metrics(self):
        """All lines of all pods."""
        return "\n".join(http("GET", pod.url + "/metrics").text for pod in self.pods
                         if pod.process is not None and pod.process.poll() is None)

    def close(self):
        for pod in self.pods:
            pod.kill()
        if os.environ.get("KEEP_PODS"):
            print(f"kept: {self.dir}")
        else:
            shutil.rmtree(self.dir, ignore_errors=True)


def value(text, name, labels=""):
    """The sum of a metric over the lines whose labels contain `labels`."""
    total = 0.0
    for line in text.splitlines():
        head, _, number = line.rpartition(" ")
        if (head == name or head.startswith(name + "{")) and labels in head:
            total += float(number)
    return total


