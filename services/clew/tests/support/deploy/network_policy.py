"""What the network policies of the chart allow."""

from chart import of_kind

# Where names are asked for, on OpenShift behind the service, too.
DNS = {53, 5353}


def egress(objects, role):
    """The ports that pods of a role may connect to wherever they are."""
    (policy,) = [each for each in of_kind(objects, "NetworkPolicy")
                 if each["spec"]["podSelector"]["matchLabels"]["app.kubernetes.io/component"] == role]
    return {port["port"] for rule in policy["spec"]["egress"] if "to" not in rule
            for port in rule.get("ports", [])} - DNS
