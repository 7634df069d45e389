"""The audit log says who changed what, from which value to which, and whether it succeeded."""

import json
from pathlib import Path

from harness import Json, Start, run_checked
from json_requests import send
from pins import QUOTA, send_span
from stored_logs import trace_id
from tokens import bearer, new_token


def test_every_change_is_audited(clew: Start, tmp_path: Path) -> None:
    file = tmp_path / "access.yaml"
    admin = bearer(new_token(file, "admin", "--rights", "read,write,operate,delete"))
    viewer = bearer(new_token(file, "viewer", "--rights", "read"))
    server = clew(QUOTA, f"access.file={file}", "telemetry.log_format=json", "telemetry.log_level=warn")
    server.headers = admin
    send_span(server, 1)

    def last_entry() -> Json:
        entries = [json.loads(line) for line in server.log_text().splitlines() if "clew::audit" in line]
        return entries[-1].get("fields", entries[-1])

    def change(method: str, path: str, body: object = None, who: str = "admin", **headers: str) -> list:
        server.headers = {"admin": admin, "viewer": viewer}[who] | headers
        status = send(server, method, path, body).status
        entry = last_entry()
        assert (entry["who"], entry["method"], entry["status"]) == (who, method, status), entry
        assert path.startswith(entry["request"]) and entry["peer"].startswith("127.0.0.1:")
        return [entry["succeeded"], *(json.loads(entry[key]) for key in ("from", "to") if key in entry)]

    first, second = ({"filter": f"{{ .code = {code} }}", "status": "ok"} for code in (404, 410))
    rule = "/api/failure-rules/a"
    assert change("PUT", rule, first) == [True, None, first]
    assert change("PUT", rule, second, **{"If-None-Match": "*"}) == [False, first, second]
    assert change("DELETE", rule, who="viewer") == [False]
    assert change("DELETE", rule) == [True, first, None]
    *_, marker = change("PUT", "/api/markers/a", {"text": "moved to postgres://shop:canary@db"})
    assert marker["text"] == "moved to postgres://shop:***@db"

    old, new = ({"rules": [f"keep {share}% after 3d"]} for share in (10, 5))
    assert change("PUT", "/api/sampling", old) == [True, None, old]
    assert change("PUT", "/api/sampling", new) == [True, old, new]
    assert change("DELETE", "/api/sampling") == [True, new, None]
    *_, mute = change("POST", "/api/mutes", {"filter": {"service": "shop"}, "duration": "1h"})
    assert mute["filter"] == {"service": "shop"}
    assert change("DELETE", f"/api/mutes/{mute['id']}") == [True, mute, None]
    assert change("PUT", f"/api/pins/traces/{trace_id(1)}") == [True, "not pinned", "pinned"]
    assert change("POST", "/flush") == [True]
    _, deleted, _ = change("POST", "/api/deletions?q=%7B.user!%3D%22canary%22%7C%7Cduration%3E%3D0ns%7D")
    assert deleted["traces"] == 1 and deleted["deletions"]

    for spans in (100, 200):
        run_checked("tenant", "limit", "single-tenant", f"--rate-spans={spans}", f"--addr={server.rpc_addr}")
    entry = last_entry()
    assert "Some(100)" in entry["from"] and "Some(200)" in entry["to"] and entry["outcome"].startswith("Ok"), entry
    assert entry["peer"].startswith("127.0.0.1:")
    assert "canary" not in server.log_text() and admin["Authorization"].split()[1] not in server.log_text()
