"""The custom resource definitions that the chart and the docs need.

No package has the manifests of the operators. The models of cloudcoil are generated from them, so their schemas
are turned back into definitions. The routes of the Gateway API have no such models, and get no schema.
"""

from cloudcoil.models.cert_manager.v1 import Certificate
from cloudcoil.models.keda.v1alpha1 import ScaledObject
from cloudcoil.models.prometheus_operator.v1 import PrometheusRule, ServiceMonitor

ANY_OBJECT = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
CONSTRAINTS = ("type", "enum", "pattern", "required", "minimum", "maximum", "minLength", "maxLength", "minItems")


def structural(schema, definitions):
    """A schema of pydantic in the form that Kubernetes takes: without references and alternatives."""
    if "$ref" in schema:
        return structural(definitions[schema["$ref"].rpartition("/")[2]], definitions)
    if "anyOf" in schema:
        options = [each for each in schema["anyOf"] if each.get("type") != "null"]
        return structural(options[0], definitions) if len(options) == 1 else {"x-kubernetes-int-or-string": True}
    result = {key: schema[key] for key in CONSTRAINTS if key in schema}
    if "properties" in schema:
        result["properties"] = {name: structural(each, definitions) for name, each in schema["properties"].items()}
    elif isinstance(schema.get("additionalProperties"), dict):
        result["additionalProperties"] = structural(schema["additionalProperties"], definitions)
    elif "items" in schema:
        result["items"] = structural(schema["items"], definitions)
    elif schema["type"] == "object":
        return ANY_OBJECT
    return result


def definition(api_version, kind, spec):
    group, version = api_version.split("/")
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        # Groups below k8s.io need the annotation.
        "metadata": {"name": f"{plural}.{group}", "annotations": {"api-approved.kubernetes.io": "unapproved"}},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": version, "served": True, "storage": True, "schema": schema}],
        },
    }


def definitions():
    for model in (Certificate, PrometheusRule, ScaledObject, ServiceMonitor):
        schema = model.model_json_schema()
        fields = schema["properties"]
        yield definition(fields["apiVersion"]["default"], model.__name__, structural(fields["spec"], schema["$defs"]))
    for kind in ("GRPCRoute", "HTTPRoute"):
        yield definition("gateway.networking.k8s.io/v1", kind, ANY_OBJECT)
