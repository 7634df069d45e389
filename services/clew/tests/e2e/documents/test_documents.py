"""SLOs, alert rules, boards and markers are applied, versioned and guarded in the same way."""

import json
from pathlib import Path

import pytest

from assistant import Assistant
from harness import Clew, Json, Start, http, run_checked, run_clew
from json_requests import send
from service_hour import Hour
from tokens import bearer, new_token

FILE = """\
slos:
  - {name: checkout, service: shop, target: 99}
alert_rules:
  - name: failed payments
    query: '{ status = error } | count_over_time() > 5'
    for: 2m
    no_data: yes
boards:
  - name: shop/overview
    panels:
      - {title: Requests, query: '{ } | rate()'}
markers:
  - {name: v2, text: Version 2, service: shop}
"""
NAMES = ["slo checkout", "alert-rule failed payments", "board shop/overview", "marker v2"]
PANEL = {"title": "Requests", "query": "{ } | rate()"}
RULE = {"query": "{ } | rate() > 1"}
VALID = {"slos": {"service": "shop", "target": 99}, "alert-rules": RULE, "boards": {"panels": [PANEL]},
         "markers": {"text": "Version 2"}, "failure-rules": {"filter": "{ .code = 409 }", "status": "error"}}


def versions(server: Clew, kind: str, name: str) -> list[Json]:
    [found] = server.get_json("/api/documents", kind=kind, name=name)["documents"]
    return found["versions"]


def test_a_file_is_checked_applied_and_survives_a_crash(clew: Start, tmp_path: Path) -> None:
    server, file = clew(), tmp_path / "team.yaml"

    def document(*arguments: str) -> list[str]:
        return run_checked("document", *arguments, f"--url={server.url}").stdout.splitlines()

    # As an editor on Windows saves it.
    file.write_text(FILE, encoding="utf-8-sig", newline="\r\n")
    assert document("apply", str(file), "--dry-run") == [f"{name}: would be created" for name in NAMES]
    assert document("list") == ["There are no documents."]
    assert document("apply", str(file), "--author=ci") == [f"{name}: created" for name in NAMES]
    assert document("apply", str(file)) == [f"{name}: unchanged" for name in NAMES]
    file.write_text(FILE.replace("> 5", "> 9"))
    assert "changed; the last version was by ci" in document("apply", str(file), "--author=oncall")[1]

    server.kill9()
    server.start()
    new, old = document("history", "alert-rule", "failed payments")
    assert "oncall" in new and "> 9" in new and " ci " in old and "> 5" in old
    assert [slo["name"] for slo in server.get_json("/api/slos")["slos"]] == ["checkout"]
    file.write_text("\n".join(document("get")))
    assert document("apply", str(file)) == [f"{name}: unchanged" for name in NAMES]
    assert document("remove", "board", "shop/overview") == ["board shop/overview: removed"]
    assert len(document("list")) == 1 + 3


def test_one_mistake_in_a_file_changes_nothing(server: Clew, tmp_path: Path) -> None:
    file = tmp_path / "team.yaml"
    file.write_text(FILE.replace("{ } | rate()", "{ } | rat()"))
    done = run_clew("document", "apply", str(file), f"--url={server.url}",
                    f"--tenant={server.headers['x-scope-orgid']}")
    assert done.returncode == 2 and "team.yaml: line 9: board shop/overview: invalid panel 1" in done.stderr, done
    assert server.get_json("/api/documents")["documents"] == []


@pytest.mark.parametrize("plural", VALID)
def test_a_stale_write_is_refused_and_tenants_stay_apart(server: Clew, plural: str) -> None:
    path = f"/api/{plural}/a"

    def write(method: str, **headers: str) -> int:
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        return http(method, server.url + path, json.dumps(VALID[plural]).encode(), server.headers | headers).status

    assert [write("PUT", if_none_match="*") for _ in range(2)] == [200, 412]
    assert write("PUT", if_match='"1"') == write("DELETE", if_match='"1"') == 412
    assert server.as_tenant("others").get(path).status == 404
    assert write("DELETE", if_match=server.get(path).headers["ETag"]) == 200
    assert server.get(path).status == 404


def test_the_ten_versions_before_the_current_one_are_kept(server: Clew) -> None:
    for number in range(13):
        assert send(server, "PUT", "/api/boards/a", {"description": str(number), "panels": []}).status == 200
    assert [int(of["content"]["description"]) for of in versions(server, "board", "a")] == list(range(12, 1, -1))


@pytest.mark.parametrize(("path", "body", "message"), [
    ("alert-rules/a", {"query": "{ status = error }"}, "count_over_time"),
    ("alert-rules/a", RULE | {"window": "90s"}, "window"),
    ("alert-rules/a", RULE | {"for": "2h"}, "1h"),
    ("alert-rules/a", RULE | {"sevrity": "page"}, "sevrity"),
    ("alert-rules/a", RULE | {"description": "x" * 5_000}, "4096 bytes or less"),
    ("boards/a", {"panels": [PANEL] * 31}, "30 panels"),
    ("boards/a", [], "mapping"),
    ("boards/" + "x" * 257, {"panels": []}, "the name of the board must have 1 to 256 bytes"),
    ("markers/a", {"text": " "}, "text is empty"),
    ("markers/a", {"text": "a", "time": "lunch"}, "lunch"),
], ids=range(10))
def test_a_refusal_names_its_cause(server: Clew, path: str, body: object, message: str) -> None:
    for parameters in ("", "?dry_run=true"):
        answer = send(server, "PUT", f"/api/{path}{parameters}", body)
        assert answer.status == 400 and message in answer.text, answer


def test_a_tenant_has_at_most_200_boards(server: Clew) -> None:
    answers = [send(server, "PUT", f"/api/boards/{number}", {"panels": []}) for number in range(201)]
    assert [answer.status for answer in answers[:200]] == [200] * 200
    assert answers[200].status == 429 and "at most 200 boards" in answers[200].text, answers[200]
    assert send(server, "PUT", "/api/boards/0", VALID["boards"]).status == 200


def test_each_kind_needs_its_permission_and_changes_are_audited(clew: Start, tmp_path: Path) -> None:
    file = tmp_path / "access.yaml"
    tokens = {name: bearer(new_token(file, name, "--rights", rights)) for name, rights in
              {"viewer": "read", "pipeline": "annotate", "admin": "operate"}.items()}
    server = clew(f"access.file={file}")
    for name, allowed in {"viewer": [], "pipeline": ["boards", "markers"], "admin": list(VALID)}.items():
        for plural, body in VALID.items():
            answer = http("PUT", f"{server.url}/api/{plural}/a?author=forged", json.dumps(body).encode(), tokens[name])
            assert answer.status == (200 if plural in allowed else 403), (name, plural, answer)
    assert http("PUT", f"{server.url}/api/markers/a", b"text: Version 3", tokens["admin"]).status == 200
    [marker] = server.get("/api/documents", tokens["viewer"], kind="marker", name="a").json()["documents"]
    assert [version["author"] for version in marker["versions"]] == ["admin", "pipeline"]
    line = [line for line in server.log_text().splitlines() if "an audited request has ended" in line][-1]
    assert all(part in line for part in ("admin", "Version 2", "Version 3", "succeeded=true")), line


def test_an_assistant_reads_every_kind(server: Clew) -> None:
    for plural, body in VALID.items():
        assert send(server, "PUT", f"/api/{plural}/my-{plural}", body).status == 200
    assistant = Assistant(server, server.headers, prefix="")
    for name in VALID:
        kind = name.replace("-", "_").removesuffix("s")
        assert f"my-{name}" in assistant.text("documents", {"kind": kind}, is_error=False)


def test_an_slo_says_itself_which_requests_are_good(server: Clew) -> None:
    hour = Hour(server)
    for number in range(10):
        hour.add("shop", status=2 * (number == 0), outcome="declined" if number >= 7 else "paid")
    hour.send()
    for key, condition in {"bad": '{ span.outcome = "declined" }', "good": "{ status = error }"}.items():
        assert send(server, "PUT", f"/api/slos/{key}", VALID["slos"] | {key: condition}).status == 200
    found = {slo["name"]: (slo["good"], slo["total"]) for slo in server.get_json("/api/slos")["slos"]}
    assert found == {"bad": (7, 10), "good": (1, 10)}
    preview = server.get_json("/api/slo-preview", service="shop", target=99, bad='{ span.outcome = "declined" }')
    assert (sum(preview["good"]), sum(preview["total"])) == (7, 10)


OPENSLO = """\
apiVersion: openslo/v1
kind: SLO
metadata: {name: orders}
spec:
  service: shop
  indicatorRef: paid
  timeWindow: [{duration: 1M, calendar: {timeZone: UTC}}]
  objectives: [{target: 0.005, displayName: low}, {targetPercent: 99.9, displayName: high}]
"""
SLI = {"apiVersion": "openslo/v1", "kind": "SLI", "metadata": {"name": "paid"}, "spec": {"ratioMetric": {
    key: {"metricSource": {"type": "clew", "spec": {"query": query}}}
    for key, query in {"total": "{ kind = server }", "bad": '{ span.outcome = "declined" }'}.items()}}}


def test_openslo_is_taken_from_files_and_by_the_api(server: Clew, tmp_path: Path) -> None:
    hour = Hour(server)
    for number in range(10):
        hour.add("shop", status=2 * (number == 0), outcome="declined" if number >= 7 else "paid")
    hour.send()
    files = {tmp_path / "slo.yaml": OPENSLO, tmp_path / "sli.json": json.dumps(SLI)}
    for file, text in files.items():
        file.write_text(text)
    done = run_checked("document", "apply", *map(str, files), f"--url={server.url}",
                       f"--tenant={server.headers['x-scope-orgid']}")
    assert done.stdout.splitlines() == ["slo orders-low: created", "slo orders-high: created"]
    assert "rolling" in done.stderr

    spec = {"service": "shop", "indicatorRef": "paid", "objectives": [{"target": 0.9}]}
    slo = SLI | {"kind": "SLO", "metadata": {"name": "direct"}, "spec": spec}
    foreign = slo | {"metadata": {"name": "direct", "labels": {"tenant": "other"}}}
    for name, body, message in [("direct", slo, "no SLI"), ("other", [SLI, slo], '["direct"]'),
                                ("direct", [SLI, foreign], 'for the tenant "other"')]:
        refused = send(server, "PUT", f"/api/slos/{name}", body)
        assert refused.status == 400 and message in refused.text, refused
    assert send(server, "PUT", "/api/slos/direct", [SLI, slo]).status == 200
    found = {slo["name"]: (slo["good"], slo["total"], slo["target"]) for slo in server.get_json("/api/slos")["slos"]}
    assert found == {"orders-low": (7, 10, 0.005), "orders-high": (7, 10, 0.999), "direct": (7, 10, 0.9)}
