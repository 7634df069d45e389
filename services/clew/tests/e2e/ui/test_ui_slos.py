"""The pages of SLOs in a real browser."""

from collections.abc import Callable
from pathlib import Path

from cluster import wait_until
from harness import Clew
from storefront import PRODUCTS, Storefront


def test_an_slo_is_shown_created_changed_and_deleted(clew: Callable[..., Clew], use: Callable, tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_text(f"slos: [{{name: products, service: web, operation: '{PRODUCTS}', target: 90}}]")
    server = clew(f"querier.slo.path={tmp_path}")
    Storefront(server).send(range(-30, 0), catalog_fails=range(-6, 0), payments_fails=range(-10, 0))
    wait_until(lambda: server.get("/api/incidents", slo="web/products").json()["incidents"], "the incident")
    use("slos", server)
