"""The collector configurations of deploy/, the docs and the chart."""

import copy
import re
import textwrap

import yaml

from chart import ROOT, merged, named, render
from otelcol import Config

FILES: dict[str, Config] = {
    path.stem: yaml.safe_load(path.read_text()) for path in sorted((ROOT / "deploy" / "collector").glob("*.yaml"))
}

# The examples in the docs that start with `# collector-NAME.yaml`. They add to one of the files.
OVERLAYS: dict[str, Config] = {
    name: yaml.safe_load(textwrap.dedent(text))
    for page in (ROOT / "docs").rglob("*.md")
    for name, text in re.findall(r"# collector-(\w+)\.yaml\n(.*?)```", page.read_text(), re.DOTALL)
}

NAMES = [*FILES, "chart"]


def chart_config(values: Config) -> Config:
    objects = render(merged({"collector": {"enabled": True}}, values))
    return yaml.safe_load(named(objects, "ConfigMap", "clew-collector")["data"]["config.yaml"])


def default_config(name: str) -> Config:
    return chart_config({}) if name == "chart" else FILES[name]


def without_missing_components(config: Config) -> Config:
    """Leaves out what loadtest/collector lacks. A load balancer becomes the exporter that it makes for a backend."""
    config = copy.deepcopy(config)
    config["processors"].pop("k8sattributes", None)
    config.get("connectors", {}).pop("servicegraph", None)
    if balancer := config["exporters"].pop("loadbalancing", None):
        config["exporters"]["otlp/sampler"] = {**balancer["protocol"]["otlp"], "endpoint": "${env:SAMPLERS}"}
    replacements = {"k8sattributes": [], "servicegraph": [], "loadbalancing": ["otlp/sampler"]}
    for pipeline in config["service"]["pipelines"].values():
        for kind, names in pipeline.items():
            pipeline[kind] = [new for name in names for new in replacements.get(name, [name])]
    return config
