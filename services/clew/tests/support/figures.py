"""Follows the links of all pages, and compares what they find with the numbers beside them."""

import datetime
from collections.abc import Iterator

from harness import Clew, Json

QUANTILES = {"p50": 0.5, "p90": 0.9, "p99": 0.99}
# A call counts in the minute in which its client began it, but its link finds the span of the server.
CALLS_AT_THE_EDGES = 2


def seconds(time: str) -> int:
    return int(datetime.datetime.fromisoformat(time).timestamp())


def parameters_of(figure: Json) -> Json:
    return {name: value for name, value in figure.items() if name != "count" and value != ""}


def measure(server: Clew, figure: Json, function: str = "count_over_time()") -> float:
    found = server.get_json("/api/metrics/query", **{**parameters_of(figure), "q": f"{figure['q']} | {function}"})
    return sum(float(series.get("value", 0)) for series in found.get("series", []))


def figures_in(value: object, path: str = "") -> Iterator[tuple[str, Json]]:
    """All figures of a response, each with its place."""
    if isinstance(value, dict):
        if value.keys() >= {"q", "start", "end"}:
            yield path, value
        for name, each in value.items():
            yield from figures_in(each, f"{path}.{name}")
    elif isinstance(value, list):
        for at, each in enumerate(value):
            yield from figures_in(each, f"{path}[{at}]")


def query_of(edge: Json) -> str:
    """The query of an edge's link, which finds one span of each call however many layers describe it."""
    query = f"{{ {edge['filter']} }}"
    if edge["to"]["kind"] == "database":
        return f"{query} | {{ true }} !< {{ true }}"
    if edge["from"]["kind"] == edge["to"]["kind"] == "service":
        return f"{query} | {{ kind != client || status = error }} || ({{ kind = server }} !~ {{ true }})"
    return query


class LinkCheck:
    """Collects the links that lead to other spans than were counted. `start` and `end` are whole minutes."""

    def __init__(self, server: Clew, start: int, end: int) -> None:
        self.server, self.range = server, {"start": start, "end": end}
        self.wrong: list[str] = []
        self.pages: set[str] = set()

    def follow(self, page: str, place: str, figure: Json, tolerance: float = 0) -> None:
        """A figure without a count must find something."""
        self.pages.add(page)
        expected, found = figure.get("count"), round(measure(self.server, figure))
        is_listed = bool(self.server.get_json("/api/search", limit=1, **parameters_of(figure))["traces"])
        if (found > 0 and not is_listed) or (found == 0 if expected is None else abs(found - expected) > tolerance):
            self.wrong.append(f"{page} {place}: {found} spans for {figure}")

    def follow_filter(self, page: str, condition: str, count: float, tolerance: float = 0, **scope: str) -> None:
        self.follow(page, "", {"count": round(count), "q": f"{{ {condition} }}", **scope, **self.range}, tolerance)

    def walk(self, page: str, response: Json) -> None:
        for place, figure in figures_in(response):
            self.follow(page, place, figure)
        for cause in response.get("causes", []):
            if "spans" not in cause and cause["kind"] != "traffic":
                self.wrong.append(f"{page}: no spans for {cause['headline']}: {cause['query']}")
        impacts = [cause["affected"] for cause in response.get("causes", []) if "affected" in cause]
        for impact in impacts + response.get("endpoints", []):
            if "spans" in impact and not self.is_figure_of_its_spans(impact):
                self.wrong.append(f"{page}: other spans than those of {impact}")

    def is_figure_of_its_spans(self, impact: Json) -> bool:
        spans, quantile = impact["spans"], QUANTILES.get(impact["figure"])
        if impact["unit"] == "rate":
            share = impact["bad_spans"]["count"] / spans["count"]
            return bool(abs(share - impact["to"]) < 1e-3 and impact["requests"] == spans["count"])
        if quantile is None:
            return bool(impact["requests"] == spans["count"])
        # The quantile is accurate to 1 %, and may be the duration of either of two neighbours.
        slower = [measure(self.server, spans | {"q": f"{spans['q']} | {{ duration > {impact['to'] * factor}ms }}"})
                  for factor in (1.03, 0.97)]
        return bool(slower[0] - 1 <= (1 - quantile) * spans["count"] <= slower[1] + 1)

    def diagnoses(self, **scope: str) -> None:
        self.walk("diagnosis", self.server.get_json("/api/diagnose", **scope, **self.range))
        self.walk("errors", self.server.get_json("/api/errors", **scope, **self.range))

    def incidents(self) -> None:
        for incident in self.server.get_json("/api/incidents")["incidents"]:
            self.walk("incidents", incident)

    def services(self) -> None:
        for service in self.server.get_json("/api/service-health", **self.range)["services"]:
            self.follow_filter("service", service["filter"], service["requests"])
            self.follow_filter("service", f"{service['filter']} && status = error", service["failures"])
        for edge in self.server.get_json("/api/service-graph", **self.range)["edges"]:
            figure = {"count": round(edge["requests"]), "q": query_of(edge), **self.range}
            self.follow("map", "", figure, CALLS_AT_THE_EDGES)

    def usage(self) -> None:
        for item in self.server.get_json("/api/usage", **self.range)["services"]:
            scope = {name: item.get(name, "<none>") for name in ("environment", "namespace")}
            own = self.server.get_json("/api/usage", service=item["service"], **scope, **self.range)
            self.follow_filter("usage", f'resource.service.name = "{item["service"]}"', own["spans"], **scope)
            if own["spans"] != item["spans"]:
                self.wrong.append(f"usage: {own['spans']} spans for {item}")

    def slos(self) -> None:
        """Their windows end now, so all spans must be in the range."""
        for slo in self.server.get_json("/api/slos")["slos"]:
            for name, count in (("total", slo["total"]), ("bad", slo["total"] - slo["good"])):
                self.follow("slos", slo["name"], {"count": count, "q": slo["query"][name], **self.range})

    def changes(self) -> None:
        for release in self.server.get_json("/api/changes", **self.range)["releases"]:
            for operation in release["operations"]:
                if operation["new"]["requests"] > 0:
                    self.follow("changes", release["version"], operation["spans"])
