"""The page of usage, in a real browser."""

from collections.abc import Callable
from typing import Any

from harness import Clew
from shop_pages import send_recording
from usage_data import SECRETS, UsageLedger, add_faults


def test_the_page_leads_from_the_largest_sender_to_its_rule(server: Clew, use: Callable[..., dict[str, Any]]) -> None:
    ledger = UsageLedger(server)
    send_recording(server, "one-customer", ledger.end)
    for _ in range(12):
        ledger.add("uploads", ledger.span(body="x" * (1 << 18)))
    add_faults(ledger)
    ledger.send()
    shown = use("largest", server, window=f"from={ledger.end - 600}&to={ledger.end}")
    assert shown["first"][:3] + shown["first"][4:5] == ["uploads", "12", "0", "3.00 MiB"]
    assert "- 'cut body to 1024'" in shown["rule"]
    assert "psycopg2 and opentelemetry.instrumentation.sqlalchemy" in shown["page"]
    assert not any(secret in shown["page"] for secret in SECRETS)
