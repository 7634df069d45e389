"""Grafana reads the headers of a data source from number 1 on, and stops at the first that is missing."""

import itertools
import re

import pytest
import yaml

import cases
from chart import ROOT, named, render
from manual import PAGES, blocks

GUIDE = ROOT / "docs" / "guides" / "grafana.md"
COMPOSE = ROOT / "deploy" / "grafana" / "provisioning" / "datasources" / "clew.yaml"


def sources_of_clew(text: str) -> list[dict]:
    sources = [each for each in yaml.safe_load(text)["datasources"] if ":3200" in each["url"]]
    assert sorted(each["type"] for each in sources) == ["prometheus", "tempo"]
    return sources


def provisioned(origin: str) -> str:
    if origin == "guide":
        return blocks(GUIDE, "yaml")[0]
    if origin == "compose":
        return COMPOSE.read_text()
    (text,) = named(render(cases.CASES[origin]), "ConfigMap", "clew-datasource")["data"].values()
    return text


def sent_headers(source: dict) -> list[str]:
    names = (source["jsonData"].get(f"httpHeaderName{number}") for number in itertools.count(1))
    return list(itertools.takewhile(bool, names))


@pytest.mark.parametrize("origin", ["guide", "compose", "monitoring", "datasource-of-a-tenant"])
def test_every_header_is_sent_by_both_data_sources(origin: str) -> None:
    first, second = sources = sources_of_clew(provisioned(origin))
    assert sent_headers(first) == sent_headers(second) != []
    for source in sources:
        numbers = [str(number + 1) for number in range(len(sent_headers(source)))]
        for part, key in [("jsonData", "httpHeaderName"), ("secureJsonData", "httpHeaderValue")]:
            assert sorted(name.removeprefix(key) for name in source[part] if name.startswith(key)) == numbers


def test_pages_add_headers_under_the_next_number() -> None:
    example = provisioned("guide")
    text = "\n".join(page.read_text().replace(example, "") for page in PAGES)
    added = {int(number) for number in re.findall(r"httpHeader(?:Name|Value)(\d+)", text)}
    for source in sources_of_clew(example) + sources_of_clew(provisioned("compose")):
        assert added == {len(sent_headers(source)) + 1}, source["name"]
