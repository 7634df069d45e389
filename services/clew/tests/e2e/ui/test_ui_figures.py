"""The links of pages are the queries of their figures."""

import urllib.parse

import pytest

from demo_data import load_demo
from figures import figures_in, parameters_of, query_of, seconds
from watched_service import list_incidents, wait_judged


@pytest.fixture(scope="module")
def demo(clew_of_module):
    server = clew_of_module()
    end = load_demo(server)
    wait_judged(server)
    return server, {"start": end - 3_600, "end": end}


def figure_of(link):
    given = dict(urllib.parse.parse_qsl(link.partition("?")[2]))
    scope = {name: given[name] for name in ("environment", "namespace") if name in given}
    return {"q": given["q"], **scope, "start": seconds(given["from"]), "end": seconds(given["to"])}


def test_every_link_to_spans_is_a_figure_of_the_response(demo, use):
    server, minutes = demo
    # Figures are counted in whole minutes, whatever the viewer asks for.
    window = f"from={minutes['start'] + 20}&to={minutes['end'] - 20}"
    errors, incident = server.get_json("/api/errors", **minutes), list_incidents(server, state="open")[0]
    edges = server.get_json("/api/service-graph", **minutes)["edges"]
    expected = {
        f"#/diagnose?{window}": server.get_json("/api/diagnose", **minutes),
        f"#/errors?group={errors['groups'][0]['id']}&{window}": errors,
        f"#/incidents/{incident['id']}": server.get_json(f"/api/incidents/{incident['id']}"),
        f"#/map?{window}": [{"q": query_of(edge), **minutes} for edge in edges],
    }
    for page, links in use("links", server, pages=list(expected)).items():
        figures = [parameters_of(figure) for _, figure in figures_in(expected[page])]
        assert links, page
        for link in links:
            assert figure_of(link) in figures, page


def test_a_link_to_an_error_group_scrolls_to_it(demo, use):
    server, minutes = demo
    last = server.get_json("/api/errors", **minutes)["groups"][-1]
    use("last_group", server, hash=f"#/errors?group={last['id']}&from={minutes['start']}&to={minutes['end']}")
