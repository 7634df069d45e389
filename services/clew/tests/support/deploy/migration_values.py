"""Values of the chart before and after a migration."""

from chart import BUCKET, merged

DELETE = {
    role: {"persistence": {"whenScaled": "Delete", "whenDeleted": "Delete"}}
    for role in ("single", "metastore", "ingester")
}
ONE = merged(DELETE, {"bucket": BUCKET["bucket"]})
CLUSTER = merged(DELETE, BUCKET)
ZONES = {"ingester": {"zones": ["eu-central-1a", "eu-central-1b", "eu-central-1c"]}}
ENCRYPTED = {"rpc": {"tls": {"existingSecret": {"name": "clew-rpc"}}}}
MIGRATIONS, UPGRADES = "kubernetes-migrations.md", "kubernetes-upgrades.md"
