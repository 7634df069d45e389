"""Enforces NetworkPolicies with nftables, because the bridge plugin ignores them.

Named ports, `endPort` and `except` are not supported. Connections from nodes to pods are always allowed.
"""

import subprocess
import threading
from dataclasses import dataclass, field
from functools import partial

from kube import Manifest
from kube.cluster.api import ApiClient

_COLLECTIONS = {
    "pods": "/api/v1/pods",
    "namespaces": "/api/v1/namespaces",
    "policies": "/apis/networking.k8s.io/v1/networkpolicies",
}


def _matches(selector: Manifest, subject: Manifest) -> bool:
    labels = subject["metadata"].get("labels", {})

    def holds(expression: Manifest) -> bool:
        key, operator = expression["key"], expression["operator"]
        found = labels.get(key) in expression["values"] if operator in ("In", "NotIn") else key in labels
        return found == (operator in ("In", "Exists"))

    expressions = selector.get("matchExpressions", [])
    return selector.get("matchLabels", {}).items() <= labels.items() and all(map(holds, expressions))


def _set(addresses: set[str]) -> str:
    return "{" + ",".join(sorted(addresses)) + "}"


@dataclass
class NetworkState:
    pods: list[Manifest] = field(default_factory=list)
    namespaces: list[Manifest] = field(default_factory=list)
    policies: list[Manifest] = field(default_factory=list)

    def ruleset(self) -> str:
        """Replaces the table in one transaction."""
        egress = self._rules("Egress", "saddr", "daddr", "to")
        ingress = self._rules("Ingress", "daddr", "saddr", "from")
        return f"""
            table ip policies
            delete table ip policies
            table ip policies {{
                chain egress_to_pods {{ type filter hook forward priority 1; {egress}; }}
                chain egress_to_nodes {{ type filter hook input priority 1; {egress}; }}
                chain ingress_from_pods {{ type filter hook forward priority 2; {ingress}; }}
            }}
        """

    def _rules(self, policy_type: str, own_side: str, peer_side: str, peers_key: str) -> str:
        rules = ["ct state established,related accept"]
        isolated: set[str] = set()
        for policy in self.policies:
            spec, namespace = policy["spec"], policy["metadata"]["namespace"]
            selected = self._addresses({"podSelector": spec["podSelector"]}, namespace)
            if policy_type not in spec["policyTypes"] or not selected:
                continue
            isolated |= selected
            for rule in spec.get(policy_type.lower(), []):
                match = f"ip {own_side} {_set(selected)}"
                if rule.get(peers_key):
                    peers = {address for peer in rule[peers_key] for address in self._addresses(peer, namespace)}
                    if not peers:
                        continue
                    match += f" ip {peer_side} {_set(peers)}"
                ports = [f"{port['protocol'].lower()} dport {port['port']}" for port in rule.get("ports", [])]
                rules += [f"{match} {port} accept" for port in ports or [""]]
        if isolated:
            rules.append(f"ip {own_side} {_set(isolated)} drop")
        return "; ".join(rules)

    def _addresses(self, peer: Manifest, namespace: str) -> set[str]:
        if "ipBlock" in peer:
            return {peer["ipBlock"]["cidr"]}
        namespaces = {namespace}
        if "namespaceSelector" in peer:
            selector = peer["namespaceSelector"]
            namespaces = {each["metadata"]["name"] for each in self.namespaces if _matches(selector, each)}
        return {
            pod["status"]["podIP"]
            for pod in self.pods
            if pod["metadata"]["namespace"] in namespaces
            and pod["status"].get("podIP")
            and pod["status"]["phase"] in ("Pending", "Running")
            and _matches(peer.get("podSelector", {}), pod)
        }


class NetworkPolicyController:
    def __init__(self, api: ApiClient) -> None:
        self._api = api
        self._lock = threading.Lock()
        self._state = NetworkState()
        self._applied = ""

    def start(self) -> None:
        for collection, path in _COLLECTIONS.items():
            self._api.watch(path, partial(self._update, collection))

    def _update(self, collection: str, objects: list[Manifest]) -> None:
        with self._lock:
            setattr(self._state, collection, objects)
            ruleset = self._state.ruleset()
            if ruleset != self._applied:
                subprocess.run(["nft", "--file", "-"], input=ruleset, text=True, check=True)
                self._applied = ruleset
