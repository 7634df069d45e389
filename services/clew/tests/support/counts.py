"""The counts, weights, SLOs and sampling rules that a server has stored, to compare releases."""

from collections.abc import Iterator
from typing import Any

from harness import Clew


def read_counts(server: Clew, tenant: str, start: int, end: int, slos: list[str]) -> dict[str, Any]:
    def get(path: str, **parameters: Any) -> Any:
        """The body, or the status of an error."""
        answer = server.get(path, headers={"X-Scope-OrgID": tenant}, **parameters)
        return answer.json() if answer.status == 200 else answer.status

    def calls_by_service(matchers: str) -> dict[str, int]:
        query = f"sum by (service) (increase(traces_spanmetrics_calls_total{{{matchers}}}[{end - start}s]))"
        result = get("/prometheus/api/v1/query", query=query, time=end)["data"]["result"]
        return {series["metric"]["service"]: round(float(series["value"][1])) for series in result}

    traces = get("/api/search", q="{}", limit=100_000, spss=1, start=start, end=end)["traces"]
    return {
        "spans": calls_by_service(""),
        "errors": calls_by_service('status_code="STATUS_CODE_ERROR"'),
        "weights": {trace["traceID"].zfill(32): trace.get("weight", 1) for trace in traces},
        "slos": {name: get(f"/api/slos/{name}") for name in slos},
        "sampling": get("/api/sampling"),
    }


def compare(path: str, got: Any, wanted: Any) -> Iterator[str]:
    """A later release may add keys to a response, but changes none."""
    if isinstance(wanted, dict) and isinstance(got, dict):
        for key, value in wanted.items():
            yield from compare(f"{path} {key}", got.get(key), value)
    elif got != wanted:
        yield f"{path}: {got} instead of {wanted}"


def count_differences(want: dict[str, Any], server: Clew) -> Iterator[str]:
    for tenant, wanted in want["tenants"].items():
        got = read_counts(server, tenant, want["start"], want["end"], list(wanted["slos"]))
        yield from compare(tenant, got, wanted)
