"""The main pages on a cluster with an S3 bucket and access tokens, in a real browser."""

import contextlib
from collections.abc import Callable
from pathlib import Path

import pytest

from cluster import Cluster, wait_until
from harness import Clew, http
from scoped_services import send_services
from stores import moto
from tokens import new_token


@pytest.mark.xdist_group("load")
def test_every_page_works_and_changes_need_their_permission(
    clew: Callable[..., Clew], use: Callable[..., None], tmp_path: Path
) -> None:
    file = tmp_path / "access.yaml"
    grants = {"ada": ("read,write,operate", "*"), "vic": ("read", "shop")}
    tokens = {name: new_token(file, name, "--rights", rights, "--tenants", tenants)
              for name, (rights, tenants) in grants.items()}
    settings = ["multitenancy_enabled=true", f"access.file={file}", "access.anonymous_status=true",
                "metastore.shards=2", "querier.leader_wait=25s"]
    with contextlib.closing(moto()) as store:
        cluster = Cluster(clew, settings=settings, store=store.settings)
        cluster.wait_healthy()
        first, second, third = cluster.nodes
        for node in cluster.nodes:
            node.headers = {"authorization": f"Bearer {tokens['ada']}", "x-scope-orgid": "shop"}
        send_services(first)
        wait_until(lambda: http("POST", first.url + "/flush", headers=first.headers).status == 204, "a flush")
        use("walk", second, tokens=tokens, other=third.url)
        assert len(first.get("/api/pins").json()["pins"]) == 1
        # Without the bucket, they would log errors.
        for node in cluster.nodes:
            node.kill9()
