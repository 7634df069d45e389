"""A real API server with controllers but without nodes, and namespaces in it that enforce the restricted pod
security standard."""

import itertools
import json
import subprocess
import urllib.error
import urllib.request

from kube.waiting import wait_for

PATHS = {
    "Deployment": "apis/apps/v1/namespaces/{}/deployments",
    "StatefulSet": "apis/apps/v1/namespaces/{}/statefulsets",
    "NetworkPolicy": "apis/networking.k8s.io/v1/namespaces/{}/networkpolicies",
    "ScaledObject": "apis/keda.sh/v1alpha1/namespaces/{}/scaledobjects",
    **{
        kind: f"api/v1/namespaces/{{}}/{kind.lower()}s"
        for kind in ("ConfigMap", "PersistentVolumeClaim", "Pod", "Secret", "Service", "ServiceAccount")
    },
}


def eventually(what, check):
    return wait_for(what, check, timeout=120, interval=0.1)


class ApiServer:
    def __init__(self, plane):
        self.plane = plane
        self._opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=plane.tls)
        )
        self._numbers = itertools.count()
        # Not at the top, because its models take seconds to import.
        import crds

        # What the examples refer to.
        priority = {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": "high"}}
        monitoring = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "monitoring"}}
        assert not self.create([*crds.definitions(), priority, monitoring])
        waited = self.kubectl("wait", "crd", "--all", "--for=condition=established", "--timeout=2m")
        assert waited.returncode == 0, waited.stderr

    def request(self, method, path, body=None):
        content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(
            f"{self.plane.url}/{path}", data, {"Content-Type": content_type}, method=method
        )
        try:
            with self._opener.open(request, timeout=60) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            raise AssertionError(f"{method} {path}: {error.read().decode()}") from None

    def kubectl(self, *arguments, stdin=None):
        return subprocess.run(
            ["kubectl", *arguments], input=stdin, env=self.plane.environment, capture_output=True, text=True,
            timeout=300, check=False,
        )

    def create(self, objects, *flags):
        """The errors and warnings of the server about these objects."""
        stdin = "\n".join(map(json.dumps, objects))
        done = self.kubectl("create", "--validate=strict", "--filename=-", *flags, stdin=stdin)
        assert done.returncode == 0 or done.stderr
        return done.stderr

    def namespace(self, name=None):
        return Namespace(self, name or f"test-{next(self._numbers)}")


class Namespace:
    def __init__(self, server, name):
        self.server = server
        self.name = name
        # `enforce` looks only at pods. `warn` also looks at the templates of workloads.
        labels = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}
        server.request("POST", "api/v1/namespaces", {"metadata": {"name": name, "labels": labels}})
        eventually("the default service account", lambda: self.objects("ServiceAccount"))

    def objects(self, kind):
        """By their names."""
        items = self.server.request("GET", PATHS[kind].format(self.name))["items"]
        return {each["metadata"]["name"]: each for each in items}

    def patch(self, kind, path, body):
        self.server.request("PATCH", f"{PATHS[kind].format(self.name)}/{path}", body)

    def dry_run(self, objects):
        """The errors and warnings that the server would have for these objects."""
        return self.server.create(objects, "--dry-run=server", f"--namespace={self.name}")
