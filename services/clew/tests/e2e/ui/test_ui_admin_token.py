"""The prompt for the admin token, in a real browser."""

import secrets
from collections.abc import Callable
from pathlib import Path

from harness import Start
from pins import QUOTA, send_span
from stored_logs import trace_id


def test_a_change_from_another_machine_asks_for_the_token_once(use: Callable, clew: Start, tmp_path: Path) -> None:
    token, file = secrets.token_hex(24), tmp_path / "admin-token"
    file.write_text(token)
    server = clew(QUOTA, f"access.admin_token_file={file}")
    send_span(server, 1)
    of_the_tab, of_the_browser = use("change", server, trace=trace_id(1), token=token)
    assert token in of_the_tab and token not in of_the_browser
