"""Single sign-on and the token of Prometheus in the chart."""

import yaml

from chart import merged, named, of_kind, refusal, render, settings
from harness import run_clew
from network_policy import egress

SECRET = {"access": {"existingSecret": {"name": "clew-access"}}}
PROVIDER = {"issuer": "https://id.example:8443/realms/main", "audience": ["grafana"],
            "mappings": ["read, delete when groups = CN=Site Reliability,OU=Groups"]}
SIGN_ON = merged(SECRET, {"config": {"access": {"jwt": PROVIDER}}})


def data_sources(values, **options):
    objects = render(merged(values, {"monitoring": {"datasource": {"enabled": True, **options}}}))
    (text,) = named(objects, "ConfigMap", "clew-datasource")["data"].values()
    return yaml.safe_load(text)["datasources"]


def test_user_tokens_are_never_combined_with_streaming():
    traces, metrics = data_sources(SIGN_ON, oauthPassThru=True)
    assert traces["jsonData"]["streamingEnabled"] == {"search": False, "metrics": False}
    for source in (traces, metrics):
        assert source["jsonData"]["oauthPassThru"] is True
        assert "Authorization" not in source["jsonData"].values()
    traces, _ = data_sources(SIGN_ON)
    assert traces["jsonData"]["streamingEnabled"] == {"search": True, "metrics": True}
    assert "oauthPassThru" not in traces["jsonData"] and "Authorization" in traces["jsonData"].values()


def test_user_tokens_need_an_identity_provider():
    assert "also set config.access.jwt" in refusal(
        merged(SECRET, {"monitoring": {"datasource": {"enabled": True, "oauthPassThru": True}}}))


def test_nodes_may_discover_the_keys(tmp_path):
    objects = render(SIGN_ON)
    assert 8443 in egress(objects, "single")
    path = tmp_path / "clew.yaml"
    path.write_text(yaml.safe_dump({"access": yaml.safe_load(settings(objects))["access"]}))
    done = run_clew("config", "--config", str(path))
    assert yaml.safe_load(done.stdout)["access"]["jwt"]["mappings"] == PROVIDER["mappings"], done.stderr


def test_prometheus_can_have_a_token_of_its_own():
    objects = render(merged(SECRET, {"access": {"existingSecret": {"monitorTokenKey": "scrape"}},
                                     "monitoring": {"serviceMonitor": {"enabled": True}}}))
    (monitor,) = of_kind(objects, "ServiceMonitor")
    assert monitor["spec"]["endpoints"][0]["authorization"]["credentials"] == {"name": "clew-access", "key": "scrape"}
