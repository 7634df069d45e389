"""Generates `values.schema.json` and the README of the chart from values.yaml.

The schema of `config` comes from the reference of all settings, docs/reference/configuration.md.

    python helm/generate.py          writes both files
    python helm/generate.py --check  fails if they are out of date

Types in the schema come from the default values. `RULES` has what defaults cannot express: allowed
words, forms of Kubernetes objects, numbers that may be missing.
"""

import json
import pathlib
import re
import sys

import yaml

CHART = pathlib.Path(__file__).resolve().parent / "clew"
SETTINGS = CHART.parents[1] / "docs" / "reference" / "configuration.md"

QUANTITY = {"type": "string", "pattern": "^$|^[0-9]+(\\.[0-9]+)?(m|k|Ki|M|Mi|G|Gi|T|Ti)?$"}
AMOUNT = {"anyOf": [QUANTITY, {"type": "number", "exclusiveMinimum": 0}]}
TEXTS = {"type": "array", "items": {"type": "string"}}
OBJECTS = {"type": "array", "items": {"type": "object"}}
TEXT_MAP = {"type": "object", "additionalProperties": {"type": "string"}}
DURATION = {"type": "string", "pattern": "^[0-9]+(ms|s|m|h)$"}
REPLICAS = {"type": ["integer", "null"], "minimum": 1, "maximum": 1000}
PEERS = {"type": "array", "items": {
    "type": "object", "minProperties": 1, "additionalProperties": False,
    "properties": {"namespaceSelector": {"type": "object"}, "podSelector": {"type": "object"},
                   "ipBlock": {"type": "object"}}}}
RESOURCES = {
    "type": "object", "additionalProperties": False,
    "properties": {
        "requests": {"type": "object", "additionalProperties": AMOUNT},
        "limits": {"type": "object", "additionalProperties": AMOUNT},
        "claims": OBJECTS,
    },
}
ENV = {"type": "array", "items": {
    "type": "object", "required": ["name"], "additionalProperties": False,
    "properties": {"name": {"type": "string", "minLength": 1}, "value": {"type": "string"},
                   "valueFrom": {"type": "object"}}}}
NAMED = {"type": "array", "items": {
    "type": "object", "required": ["name"], "properties": {"name": {"type": "string"}}}}
PORTS = {"type": "array", "minItems": 1, "items": {"type": "integer", "minimum": 1, "maximum": 65535}}
PROBE = {"type": "object", "additionalProperties": False, "properties": {
    **{kind: {"type": "object"} for kind in ("httpGet", "exec", "tcpSocket", "grpc")},
    **{number: {"type": "integer", "minimum": 0} for number in (
        "initialDelaySeconds", "periodSeconds", "timeoutSeconds", "successThreshold",
        "failureThreshold", "terminationGracePeriodSeconds")}}}


def words(*allowed):
    return {"type": "string", "enum": list(allowed)}


# What a setting may be, by the type in its reference. Clew understands several spellings, and checks the
# rest when it starts: the schema must never reject what Clew accepts.
SETTINGS_BY_TYPE = {
    "true or false": {"type": ["boolean", "string", "integer"], "minimum": 0, "maximum": 1,
                      "pattern": "(?i)^ *(true|false|yes|no|on|off|y|n|1|0) *$"},
    "whole number": {"type": ["integer", "string"], "minimum": 0, "pattern": "^ *[0-9][0-9_.eE+]* *$"},
    "number": {"type": ["number", "string"], "minimum": 0, "pattern": "^ *[0-9.][0-9_.eE+-]* *$"},
    "duration": {"type": ["string", "integer"], "minimum": 0, "maximum": 0,
                 "pattern": "(?i)^ *([0-9.]+ *(ns|us|µs|μs|ms|s|m|h|d|w)[a-z]* *)+$|^ *0 *$"},
    "size": {"type": ["string", "integer"], "minimum": 0,
             "pattern": "^ *[0-9._]+ *(k|M|G|T|(?i:k|[kmgt]i|[kmgt]i?b|b|bytes?))? *$"},
    "size or auto": {"type": ["string", "integer"], "minimum": 0, "pattern":
                     "^ *([0-9._]+ *(k|M|G|T|(?i:k|[kmgt]i|[kmgt]i?b|b|bytes?))?|auto) *$"},
    "list": {"type": ["array", "string"], "items": {"type": ["string", "number"]}},
    "map": {"type": ["object", "array", "string"]},
    "map of secrets": {"type": ["object", "array", "string"]},
    "text": {"type": ["string", "number", "boolean"]},
    "secret": {"type": ["string", "number", "boolean"]},
}
DESTINATION_KEYS = ("webhookUrlKey", "slackUrlKey", "teamsUrlKey", "pagerdutyRoutingKeyKey")
SETTINGS_BY_KEY = {
    "querier.link_patterns": {"type": ["array", "string"], "items": {"type": "object", "required": ["url"]}},
    "querier.incidents.receivers": OBJECTS,
    "querier.incidents.mutes": OBJECTS,
    "telemetry.log_format": {"type": "string", "pattern": "(?i)^(text|json)$"},
    "bucket.sse": {"type": "string", "pattern": "(?i)^(default|s3|kms|kms-dsse|customer)$"},
}


def or_null(schema):
    """The schema, and null, which leaves a setting at its default."""
    kinds = schema["type"] if isinstance(schema["type"], list) else [schema["type"]]
    return {**schema, "type": [*kinds, "null"]}


def settings():
    """The settings of Clew, and what their values may be."""
    made = {"type": "object", "additionalProperties": False, "properties": {}}
    rows = re.findall(r"^\| `([a-z0-9_.]+)` \| .*? \| ([a-z ]+) \| ", SETTINGS.read_text(), re.MULTILINE)
    for key, kind in rows:
        *sections, name = key.split(".")
        at = made
        for section in sections:
            at = at["properties"].setdefault(
                section, {"type": "object", "additionalProperties": False, "properties": {}})
        allowed = SETTINGS_BY_KEY.get(key) or SETTINGS_BY_TYPE.get(kind, {"type": "string"})
        at["properties"][name] = or_null(allowed)
    return made


# A pattern matches the end of a path; `*` stands for one part. The first match counts.
RULES = [
    ("mode", words("single", "distributed")),
    ("preset", words("small", "medium", "large")),
    ("config", settings()),
    ("configStorageType", words("ConfigMap", "Secret")),
    ("redaction", TEXTS),
    ("incidents.receivers", {"type": "array", "maxItems": 100, "items": {
        "type": "object", "required": ["name"], "additionalProperties": False,
        "oneOf": [{"required": [key]} for key in ("alertmanagers", *DESTINATION_KEYS)],
        "properties": {
            "name": {"type": "string", "pattern": "^[a-zA-Z0-9_-]{1,40}$"},
            **dict.fromkeys((*DESTINATION_KEYS, "authorizationKey"),
                            {"type": "string", "pattern": "^[a-zA-Z0-9_.-]+$"}),
            **dict.fromkeys(("alertmanagers", "tenants", "environments", "owners"), TEXTS),
            "severities": {"type": "array", "items": words("page", "ticket")},
            "pagerdutyUrl": {"type": "string", "pattern": "^https?://.+"},
            "sloAlerts": {"type": "boolean"}}}}),
    ("incidents.mutes", {"type": "array", "maxItems": 200, "items": {
        "type": "object", "required": ["filter", "author", "end"], "additionalProperties": False,
        "properties": {
            **dict.fromkeys(("tenant", "start", "end", "author", "comment"), {"type": "string"}),
            "recurrence": {
                "type": "object", "required": ["start_time", "end_time"], "additionalProperties": False,
                "properties": {
                    **dict.fromkeys(("start_time", "end_time"),
                                    {"type": "string", "pattern": "^[0-2]?[0-9]:[0-5][0-9]$"}),
                    "weekdays": {"type": "array", "minItems": 1, "items": {"type": "string"}},
                    "time_zone": {"type": "string", "minLength": 1}}},
            "filter": {"type": "object", "additionalProperties": False, "properties": dict.fromkeys(
                ("incident", "error_group", "service", "operation", "namespace", "environment", "owner"),
                {"type": "string", "minLength": 1})}}}}),
    ("slos", {"type": "array", "items": {"type": "object", "required": ["name", "target"]}}),
    ("incidents.alertmanagers", {"type": "array", "items": {"type": "string", "pattern": "^https?://.+"}}),
    ("pinnedBytesMax", {"anyOf": [{"const": ""}, SETTINGS_BY_TYPE["size"]]}),
    ("shutdownDelay", {"type": "string", "pattern": "^[0-9]+s$"}),
    ("extraObjects", {"type": "array", "items": {"type": ["object", "string"]}}),
    ("image.pullPolicy", words("Always", "IfNotPresent", "Never")),
    ("image.digest", {"type": "string", "pattern": "^$|^sha256:[0-9a-f]{64}$"}),
    ("image.repository", {"type": "string", "minLength": 1}),
    ("bucket.url", {"type": "string",
                    "pattern": "^$|^/.+|^(s3|gs|az|azure)://.+|^file:///.+|^memory://$"}),
    ("bucket.endpoint", {"type": "string", "pattern": "^$|^https?://.+"}),
    ("imagePullSecrets", TEXTS),
    ("replicas", REPLICAS),
    ("zones", {"type": "array", "items": {"type": "string", "pattern": "^[a-z0-9]([a-z0-9-]*[a-z0-9])?$"},
               "uniqueItems": True}),
    ("rollZones", TEXTS),
    ("resources", RESOURCES),
    ("persistence.size", QUANTITY),
    ("persistence.accessModes", {"type": "array", "minItems": 1, "items": words(
        "ReadWriteOnce", "ReadWriteOncePod", "ReadWriteMany")}),
    ("whenDeleted", words("Retain", "Delete")),
    ("whenScaled", words("Retain", "Delete")),
    ("podDisruptionBudget.maxUnavailable", {"anyOf": [
        {"type": "integer", "minimum": 1}, {"type": "string", "pattern": "^[0-9]+%$"}]}),
    ("podSecurityContext", {"type": "object"}),
    ("containerSecurityContext", {"type": "object"}),
    ("nodePorts", {"type": "object", "additionalProperties": False, "properties": {
        name: {"type": "integer", "minimum": 1, "maximum": 65535}
        for name in ("http", "otlp-grpc", "otlp-http", "jaeger-grpc", "jaeger-http", "jaeger-compact",
                     "jaeger-binary", "jaeger-query", "zipkin")}}),
    ("service.type", words("ClusterIP", "NodePort", "LoadBalancer")),
    ("externalTrafficPolicy", words("", "Cluster", "Local")),
    ("sessionAffinity", words("", "None", "ClientIP")),
    ("trafficDistribution", words("", "Any", "PreferClose", "PreferSameZone", "PreferSameNode")),
    ("loadBalancerSourceRanges", TEXTS),
    ("autoscaling.type", words("hpa", "keda")),
    ("minReplicas", {"type": "integer", "minimum": 1}),
    ("maxReplicas", {"type": "integer", "minimum": 1}),
    ("targetCPUUtilizationPercentage", {"type": "integer", "minimum": 0, "maximum": 1000}),
    ("targetMemoryUtilizationPercentage", {"type": "integer", "minimum": 0, "maximum": 1000}),
    ("triggers", OBJECTS),
    ("livenessProbe", PROBE),
    ("readinessProbe", PROBE),
    ("startupProbe", PROBE),
    ("affinity", {"type": ["object", "string"]}),
    ("topologySpreadConstraints", {"anyOf": [{"type": "string"}, OBJECTS]}),
    ("nodeSelector", TEXT_MAP),
    ("tolerations", OBJECTS),
    ("labels", TEXT_MAP),
    ("annotations", TEXT_MAP),
    ("commonLabels", TEXT_MAP),
    ("commonAnnotations", TEXT_MAP),
    ("podLabels", TEXT_MAP),
    ("podAnnotations", TEXT_MAP),
    ("alertLabels", TEXT_MAP),
    ("datasource.uid", {"type": "string", "pattern": "^[a-zA-Z0-9_-]{0,40}$"}),
    ("extraArgs", TEXTS),
    ("extraEnv", ENV),
    ("extraEnvFrom", OBJECTS),
    ("extraVolumes", NAMED),
    ("extraVolumeMounts", NAMED),
    ("extraContainers", NAMED),
    ("initContainers", NAMED),
    ("extraPorts", OBJECTS),
    ("hostAliases", OBJECTS),
    ("dnsConfig", {"type": "object"}),
    ("updateStrategy", {"type": "object"}),
    ("behavior", {"type": "object"}),
    ("collector.config", {"type": "object"}),
    ("collector.queueVolume", {"type": "object"}),
    ("extraIngress", OBJECTS),
    ("extraEgress", OBJECTS),
    ("otlpFrom", PEERS),
    ("queryFrom", PEERS),
    ("metricsFrom", PEERS),
    ("bucketTo", PEERS),
    ("telemetryTo", PEERS),
    ("bucketPorts", PORTS),
    ("webhookPorts", PORTS),
    ("hosts", TEXTS),
    ("hostnames", TEXTS),
    ("ingress.*.tls", OBJECTS),
    ("parentRefs", NAMED),
    ("relabelings", OBJECTS),
    ("metricRelabelings", OBJECTS),
    ("disabledAlerts", TEXTS),
    ("interval", DURATION),
    ("scrapeTimeout", DURATION),
    ("timeout", DURATION),
]


def rule(path):
    for pattern, schema in RULES:
        parts = pattern.split(".")
        end = path[-len(parts):]
        fits = len(end) == len(parts) and all(a in ("*", b) for a, b in zip(parts, end, strict=True))
        if fits and (len(parts) > 1 or len(path) == 1 or pattern not in TOP):
            return schema
    return None


# These match at the top level only: further down the same words mean something else.
TOP = {"mode", "preset", "config", "configStorageType", "shutdownDelay", "extraObjects"}


def schema_of(value, path=()):
    known = rule(list(path)) if path else None
    if known is not None:
        return known
    if isinstance(value, dict):
        if not value:
            raise SystemExit(f"{'.'.join(path)}: an empty map needs a rule")
        return {"type": "object", "additionalProperties": False,
                "properties": {key: schema_of(each, (*path, key)) for key, each in value.items()}}
    if isinstance(value, list):
        raise SystemExit(f"{'.'.join(path)}: a list needs a rule")
    if isinstance(value, bool):
        return {"type": "boolean"}
    if isinstance(value, int):
        return {"type": "integer", "minimum": 0}
    if isinstance(value, str):
        return {"type": "string"}
    raise SystemExit(f"{'.'.join(path)}: {value!r} needs a rule")


def schema(values):
    made = {"$schema": "http://json-schema.org/draft-07/schema#", "title": "Values of the chart clew",
            **schema_of(values)}
    # Helm hands `global` to every chart of a release, with the keys of the others.
    made["properties"]["global"]["additionalProperties"] = True
    return json.dumps(made, indent=1) + "\n"


KEY = re.compile(r"^( *)([A-Za-z0-9_]+):(.*)$")


def comments(text):
    """The comments that begin with `# --`, by the path of the value that follows them."""
    found, path, waiting = {}, [], []
    for line in text.splitlines():
        stripped = line.strip()
        if stripped.startswith("# --"):
            waiting = [stripped[4:].strip()]
        elif stripped.startswith("#") and waiting:
            waiting.append(stripped[1:].strip())
        elif match := KEY.match(line):
            depth = len(match[1]) // 2
            path = [*path[:depth], match[2]]
            if waiting:
                found[tuple(path)] = " ".join(waiting)
            waiting = []
        else:
            waiting = []
    return found


def leaves(value, path=()):
    if isinstance(value, dict) and value and not (path and rule(list(path))):
        for key, each in value.items():
            yield from leaves(each, (*path, key))
    else:
        yield path, value


HEAD = """# The Helm chart

One chart installs Clew as one process or as a cluster. The guides cover
[installation](../../docs/operations/kubernetes.md),
[upgrades and scaling](../../docs/operations/kubernetes-upgrades.md), and
[migrations](../../docs/operations/kubernetes-migrations.md). This page lists every value; `python helm/generate.py`
generates it from `values.yaml`.

```sh
helm install clew helm/clew --namespace clew --create-namespace --wait --timeout 10m
helm test clew --namespace clew --logs
```

A cluster on a bucket:

```sh
helm install clew helm/clew --namespace clew --create-namespace --wait --timeout 10m \\
  --set mode=distributed --set preset=medium \\
  --set bucket.url=s3://traces/prod --set bucket.region=eu-central-1
```

Helm rejects unknown keys, invalid values, and combinations that would lose data or never start. The
error says what to do instead.

## Presets

A cluster is sized to handle the given rate of spans (of about 600 bytes each) with about half of its CPU.
Rates above 20,000 spans/s are [calculated, not measured](../../docs/operations/sizing.md). You can override every part of it.

"""

SHARED_HEAD = """
## Values that roles share

Each role in a heading has these values. Write its name for `ROLE`, as in `querier.nodeSelector`.
"""


def presets():
    roles = ["single", "metastore", "ingester", "distributor", "compactor", "querier"]
    lines = ["| | small | medium | large |", "|---|---|---|---|",
             "| spans/s | 20,000 | 100,000 | 500,000 |"]
    made = [yaml.safe_load((CHART / "presets" / f"{name}.yaml").read_text())
            for name in ("small", "medium", "large")]
    lines.append("| shards of a new cluster | " + " | ".join(str(p["shards"]) for p in made) + " |")
    for role in roles:
        cells = []
        for preset in made:
            each = preset[role]
            requests = each["resources"]["requests"]
            disk = each.get("persistence", {}).get("size")
            cells.append(f"{each.get('replicas', 1)} x {requests['cpu']} CPU, {requests['memory']}"
                         + (f", {disk} disk" if disk else ""))
        lines.append(f"| {role} | " + " | ".join(cells) + " |")
    return "\n".join(lines) + "\n"


def readme(text, values):
    known = comments(text)
    # Values that all roles share are described once.
    generic = {path[1:]: told for path, told in known.items() if path[0] in ("single", "distributor")}
    rows = []
    for path, default in leaves(values):
        similar = "single" if path[0] in ("metastore", "ingester") else "distributor"
        told = known.get(path) or known.get((similar, *path[1:])) or generic.get(path[1:], "")
        rows.append((path, json.dumps(default), told))
    roles_of = {}
    for path, shown, told in rows:
        if path[0] in ("single", "metastore", "ingester", "distributor", "compactor", "querier", "prober"):
            roles_of.setdefault((path[1:], shown, told), []).append(path[0])
    own, shared = [], {}
    for path, shown, told in rows:
        roles = roles_of.get((path[1:], shown, told), [])
        if path[0] not in roles or len(roles) == 1:
            own.append((path, shown, told))
        elif path[0] == roles[0]:
            shared.setdefault(tuple(roles), []).append((("ROLE", *path[1:]), shown, told))
    page = HEAD + presets() + "\n## Values\n\n" + table(own) + SHARED_HEAD
    for roles in sorted(shared, key=len, reverse=True):
        page += f"\n### {', '.join(roles)}\n\n" + table(shared[roles])
    return page


def table(rows):
    lines = [f"| `{'.'.join(path)}` | `{shown}` | {told} |\n" for path, shown, told in rows]
    return "| value | default | what |\n|---|---|---|\n" + "".join(lines)


def main():
    text = (CHART / "values.yaml").read_text()
    values = yaml.safe_load(text)
    stale = []
    for name, made in (("values.schema.json", schema(values)), ("README.md", readme(text, values))):
        path = CHART / name
        if "--check" in sys.argv:
            if not path.exists() or path.read_text() != made:
                stale.append(name)
        else:
            path.write_text(made)
    if stale:
        raise SystemExit(f"not current, run python helm/generate.py: {', '.join(stale)}")


if __name__ == "__main__":
    main()
