"""A release of the chart in a namespace of its own, changed by the real Helm and by the commands of the docs."""

import json
import re
import subprocess
import textwrap

from api_server import eventually
from chart import CHART, ROOT, merged
from harness import THOROUGH, run_clew

# The API server repeats the validation that this flag leaves out, and warns about unknown fields.
HELM_FUNCTION = """helm() {
  case $1 in install | upgrade) set -- "$@" --disable-openapi-validation ;; esac
  "$HELM" "$@"
}
"""

# Leaves out half of all objects, and so half of the work of every upgrade.
FEWER_OBJECTS = {
    "networkPolicy": {"enabled": False},
    "prober": {"enabled": False},
    "compactor": {"enabled": False},
    **{
        role: {"podDisruptionBudget": {"enabled": False}}
        for role in ("single", "metastore", "ingester", "distributor", "querier")
    },
}


def helms(usual):
    """One major version of Helm for `make test`, and both for `make test-long`."""
    return ["helm3", "helm4"] if THOROUGH else [usual]


def documented(page, heading):
    """The shell blocks in a section of a page about operations."""
    text = (ROOT / "docs" / "operations" / page).read_text()
    (section,) = re.findall(rf"^##+ {heading}\n(.*?)(?=^##|\Z)", text, re.DOTALL | re.MULTILINE)
    found = re.findall(r"^( *)```sh\n(.*?)^\1```", section, re.DOTALL | re.MULTILINE)
    return [textwrap.dedent(block) for _, block in found]


def released_chart(commit):
    return ROOT / "services" / "clew" / "tests" / "releases" / commit / "chart.tgz"


class HelmRelease:
    """The release `clew`. `directory` is where its operator works: it has `helm/clew` and `values.yaml`."""

    def __init__(self, server, directory, helm, defaults):
        self.namespace = server.namespace()
        self.objects = self.namespace.objects
        self.directory = directory
        self.helm = helm
        self.defaults = defaults
        # The arguments of the hooks that the last command ran, by the name of the container.
        self.hooks = {}
        self.hook_log = ""
        (directory / "helm").symlink_to(ROOT / "helm")

    def write_values(self, *values):
        (self.directory / "values.yaml").write_text(json.dumps(merged(self.defaults, *values)))

    def attempt(self, script):
        """Runs commands as the docs write them. No pod runs here, so none is waited for or entered."""
        script = script.replace("--namespace clew", f"--namespace {self.namespace.name}")
        script = re.sub(r" --wait(?=\s)", "", script).replace("kubectl exec", ": kubectl exec")
        command = ["bash", "-ec", HELM_FUNCTION + script]
        self.hooks, self.hook_log = {}, ""
        out, err = self.directory / "stdout", self.directory / "stderr"
        environment = {**self.namespace.server.plane.environment, "HELM": self.helm}
        with out.open("w") as stdout, err.open("w") as stderr:
            process = subprocess.Popen(command, cwd=self.directory, env=environment, stdout=stdout, stderr=stderr)
        try:
            eventually(script, lambda: self._has_ended(process))
        finally:
            process.kill()
        return subprocess.CompletedProcess(script, process.returncode, out.read_text(), err.read_text())

    def run(self, script):
        """The output of commands that have to succeed, without a warning from the API server."""
        done = self.attempt(script)
        assert done.returncode == 0 and not re.search("PodSecurity|unknown field", done.stderr), done
        return done.stdout

    def install(self, *values, chart=CHART):
        self.write_values(*values)
        self.run(f"helm install clew {chart} --namespace clew --values values.yaml")
        return self

    def attempt_upgrade(self, *values, chart=CHART, flags=""):
        self.write_values(*values)
        return self.attempt(f"helm upgrade clew {chart} --namespace clew --reset-values --values values.yaml {flags}")

    def upgrade(self, *values, chart=CHART, flags=""):
        """Returns the notes."""
        done = self.attempt_upgrade(*values, chart=chart, flags=flags)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def replicas(self, kind):
        return {name: each["spec"]["replicas"] for name, each in self.objects(kind).items()}

    def wait_for_pods(self):
        """Until the controllers have created every pod, and so the API server has admitted it."""

        def are_there():
            workloads = [*self.objects("StatefulSet").values(), *self.objects("Deployment").values()]
            return all(
                each["status"].get("observedGeneration") == each["metadata"]["generation"]
                and each["status"].get("replicas", 0) >= each["spec"]["replicas"]
                for each in workloads
            )

        eventually("all pods", are_there)

    def volumes(self):
        """The UIDs of the PVCs by their names, without those that are about to be deleted."""
        self.wait_for_pods()
        return {
            name: claim["metadata"]["uid"]
            for name, claim in self.objects("PersistentVolumeClaim").items()
            if "deletionTimestamp" not in claim["metadata"]
            and all(owner["kind"] != "Pod" for owner in claim["metadata"].get("ownerReferences", []))
        }

    def _has_ended(self, process):
        """Plays the kubelet for the pods of hooks, which Helm would wait for in vain."""
        try:
            process.wait(0.5)
            return True
        except subprocess.TimeoutExpired:
            pass
        for name, pod in self.objects("Pod").items():
            if pod["spec"]["restartPolicy"] == "Never" and pod["status"]["phase"] == "Pending":
                phase = "Succeeded" if self._run_hook(pod["spec"]) else "Failed"
                self.namespace.patch("Pod", f"{name}/status", {"status": {"phase": phase}})
        return False

    def _run_hook(self, spec):
        """Only the rollback check really runs. The others need a cluster, and run in test_roles.py."""
        (container,) = spec["containers"]
        self.hooks[container["name"]] = container["args"]
        if container["name"] != "rollback-check":
            return True
        (volume,), (mount,) = spec["volumes"], container["volumeMounts"]
        found = self.objects("ConfigMap").get(volume["configMap"]["name"])
        assert found or volume["configMap"]["optional"]
        folder = self.directory / f"volume-{found['metadata']['resourceVersion'] if found else 'empty'}"
        folder.mkdir(exist_ok=True)
        for key, text in found["data"].items() if found else ():
            (folder / key).write_text(text)
        done = run_clew(*(each.replace(mount["mountPath"], str(folder)) for each in container["args"]))
        self.hook_log = done.stderr
        return done.returncode == 0
