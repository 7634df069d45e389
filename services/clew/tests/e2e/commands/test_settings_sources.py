"""Settings from the environment and from Tempo's charts, and what is shown of them."""

import yaml

from harness import run_clew

VALUES = """
multitenancyEnabled: false
traces:
  zipkin: {enabled: true}
  jaeger:
    grpc: {enabled: true, receiverConfig: {endpoint: "0.0.0.0:15250"}}
    thriftCompact: {enabled: true}
    thriftHttp: {enabled: false}
  otlp: {grpc: {enabled: true}}
  opencensus: {enabled: true}
  kafka: {topic: spans}
overrides: {defaults: {ingestion: {rate_limit_bytes: 1000}}, shop: {max_bytes_per_trace: 1}}
storage: {trace: {backend: s3, s3: {bucket: "${BUCKET}", endpoint: "minio:9000"}}}
gateway: {basicAuth: {password: canary}}
ingester: {replicas: 3}
"""


def on_file(tmp_path, text, *command, env=None):
    path = tmp_path / "given.yaml"
    path.write_text(text)
    return run_clew(*command, str(path), env=env)


def shown(tmp_path, text, *options, env=None):
    done = on_file(tmp_path, text, "config", *options, "--config", env=env)
    assert done.returncode == 0, done
    return yaml.safe_load(done.stdout)


def test_variables_are_expanded_and_an_unset_one_is_named(tmp_path):
    text = "data_dir: ${ROOT}/${env:NAME:-clew}\nquerier: {logs_url: 'https://logs.example/$${__from}/${1}'}\n"
    config = shown(tmp_path, text, "--set", "node.name=${CLEW_POD}", env={"ROOT": "/srv", "CLEW_POD": "a"})
    assert (config["data_dir"], config["node"]["name"]) == ("/srv/clew", "a")
    # What is shown can be read again.
    assert config["querier"]["logs_url"] == "https://logs.example/$${__from}/$${1}"
    refused = on_file(tmp_path, "data_dir: ${NOT_SET_ANYWHERE}\n", "config", "--config")
    assert refused.returncode == 64 and "data_dir" in refused.stderr and "NOT_SET_ANYWHERE" in refused.stderr


def test_tokens_in_urls_are_not_shown(clew):
    setting = "querier.remote_write.url=http://127.0.0.1:1/write?token=canary"
    for text in (run_clew("config", "--set", setting).stdout, clew(setting).get("/status/config").text):
        assert "/write?token=<secret>" in text and "canary" not in text


def test_every_value_of_the_distributed_chart_is_carried_over_or_reported(tmp_path):
    done = on_file(tmp_path, VALUES, "migrate-config")
    assert done.returncode == 0 and "canary" not in done.stdout + done.stderr, done
    config = shown(tmp_path, done.stdout, env={"BUCKET": "traces"})
    assert config["zipkin"] == {"enabled": True, "addr": "0.0.0.0:9411"}
    assert [config["jaeger"][key] for key in ("enabled", "udp_enabled", "grpc_addr")] == [True, True, "0.0.0.0:15250"]
    assert (config["otlp_grpc_addr"], config["bucket"]["url"]) == ("0.0.0.0:4317", "s3://traces/clew")
    assert yaml.safe_load(done.stdout)["distributor"]["tenant_rate_bytes"] == 1000
    left = "\n".join(line for line in done.stderr.splitlines() if line.startswith("left "))
    for key in ("traces.opencensus.enabled", "kafka.topic", "traces.jaeger.thriftHttp.enabled", "ingester.replicas",
                "overrides.shop.max_bytes_per_trace", "gateway.basicAuth.password"):
        assert key in left, done.stderr


def test_only_udp_is_left_out_where_it_would_need_a_tenant(tmp_path):
    done = on_file(tmp_path, VALUES.replace("Enabled: false", "Enabled: true"), "migrate-config")
    config = shown(tmp_path, done.stdout, env={"BUCKET": "traces"})
    assert config["multitenancy_enabled"] and config["jaeger"]["enabled"] and not config["jaeger"]["udp_enabled"]
    assert "jaeger.udp_tenant" in done.stderr


def test_the_result_listens_where_tempo_did(tmp_path):
    def migrated(text):
        return yaml.safe_load(on_file(tmp_path, text, "migrate-config").stdout)

    assert migrated("server: {grpc_listen_port: 9096}") == {"listen_host": "0.0.0.0", "rpc_addr": "127.0.0.1:9096"}
    assert migrated("server: {http_listen_address: 127.0.0.1}") == {"http_addr": "127.0.0.1:3200"}
