"""The rules and dashboards of the chart, and the metrics that they use."""

import json
import re

import yaml

from chart import CHART

FILES = [CHART / "rules" / "recording.yaml", CHART / "rules" / "alerts.yaml"]
RULES = [rule for path in FILES for group in yaml.safe_load(path.read_text())["groups"]
         for rule in group["rules"]]
DASHBOARDS = sorted((CHART / "dashboards").glob("*.json"))


def expressions():
    for rule in RULES:
        yield rule.get("alert") or rule["record"], rule["expr"]
    for path in DASHBOARDS:
        for panel in json.loads(path.read_text())["panels"]:
            for target in panel.get("targets", []):
                yield f"{path.name}: {panel['title']}", target["expr"]


def asked_for():
    """Names of metrics in rules and dashboards, with where they are asked for."""
    names = {}
    for where, expr in expressions():
        for name in re.findall(r"\b((?:clew|process)_[a-z0-9_]+)", expr):
            names.setdefault(re.sub(r"_(bucket|count|sum)$", "", name), where)
    return names
