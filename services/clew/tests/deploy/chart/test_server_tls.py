"""TLS on the public ports: everything in the chart that calls Clew still reaches it."""


import pytest
import yaml

import cases
from chart import named, of_kind, render
from harness import run_clew
from pods import Nodes
from helm_hooks import helm_test
from tls_secret import secret


@pytest.mark.parametrize("client", ["", "client"])
def test_probes_and_helm_test_pass(tmp_path, client):
    tls = {"existingSecret": {"name": "server"}, "clientSecret": {"name": client}}
    nodes = Nodes(render({"server": {"tls": tls}}))
    try:
        (pod,) = nodes.of("single")
        nodes.objects += [secret(tmp_path, name, pod.ip) for name in ("client", "server")]
        helm_test(nodes.start())
        anonymous = run_clew("health", f"--url=https://{pod.ip}:3200",
                             env={"SSL_CERT_FILE": str(tmp_path / "ca.crt")})
        assert anonymous.returncode == (1 if client else 0), anonymous
    finally:
        nodes.close()


def test_scrapes_data_sources_and_the_collector_have_certificates():
    objects = render(cases.CASES["server-tls"])
    (endpoint,) = of_kind(objects, "ServiceMonitor")[0]["spec"]["endpoints"]
    assert endpoint["scheme"] == "https"
    assert endpoint["tlsConfig"]["ca"]["secret"]["name"] == "server"
    assert endpoint["tlsConfig"]["keySecret"] == {"name": "client", "key": "tls.key"}
    (sources,) = named(objects, "ConfigMap", "clew-datasource")["data"].values()
    for source in yaml.safe_load(sources)["datasources"]:
        assert source["url"].startswith("https://") and source["jsonData"]["tlsAuth"]
        assert set(source["secureJsonData"]) == {"httpHeaderValue1", "httpHeaderValue2", "tlsCACert", "tlsClientCert",
                                                 "tlsClientKey"}
    config = yaml.safe_load(named(objects, "ConfigMap", "clew-collector")["data"]["config.yaml"])
    spec = named(objects, "DaemonSet", "clew-collector")["spec"]["template"]["spec"]
    folders = {mount["name"]: mount["mountPath"] for mount in spec["containers"][0]["volumeMounts"]}
    files = {f"{folders[volume['name']]}/{item['path']}": (volume["secret"]["secretName"], item["key"])
             for volume in spec["volumes"] if "secret" in volume for item in volume["secret"]["items"]}
    tls = config["exporters"]["otlp"]["tls"]
    assert [files[tls[key]] for key in ("ca_file", "cert_file", "key_file")] == [
        ("server", "ca.crt"), ("client", "tls.crt"), ("client", "tls.key")]
    assert ("server", "tls.key") not in files.values()
