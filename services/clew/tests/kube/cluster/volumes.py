"""The default storage class. Like network storage, its volumes follow a pod to any node."""

from pathlib import Path

from kube import Manifest
from kube.cluster.api import ApiClient

_STORAGE_CLASS = "standard"


class VolumeProvisioner:
    """Creates a directory for every PVC. The volumes are `local`, because `hostPath` ignores the `fsGroup` of pods."""

    def __init__(self, api: ApiClient, directory: Path) -> None:
        self._api = api
        self._directory = directory

    def start(self) -> None:
        default = {"storageclass.kubernetes.io/is-default-class": "true"}
        storage_class = {
            "metadata": {"name": _STORAGE_CLASS, "annotations": default},
            "provisioner": "clew.dev/test-directories",
            "allowVolumeExpansion": True,
        }
        self._api.create("/apis/storage.k8s.io/v1/storageclasses", storage_class)
        self._api.watch("/api/v1/persistentvolumeclaims", self._provision)

    def _provision(self, claims: list[Manifest]) -> None:
        for claim in claims:
            path = self._directory / f"pvc-{claim['metadata']['uid']}"
            if claim["spec"].get("storageClassName") != _STORAGE_CLASS or path.exists():
                continue
            path.mkdir(parents=True)
            any_node = {"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}
            spec = {
                "capacity": claim["spec"]["resources"]["requests"],
                "accessModes": claim["spec"]["accessModes"],
                "storageClassName": _STORAGE_CLASS,
                "local": {"path": str(path)},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [any_node]}},
                "claimRef": {key: claim["metadata"][key] for key in ("namespace", "name", "uid")},
            }
            self._api.create("/api/v1/persistentvolumes", {"metadata": {"name": path.name}, "spec": spec})
