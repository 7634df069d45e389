"""What earlier releases stored opens whole, and what the documentation of the last one told people to type still works."""

import json
import os
import pathlib
import re
import shlex
import tempfile

import pytest
import yaml

from answers import differences
from cluster import wait_until
from counts import count_differences
from harness import THOROUGH, http, run_checked, run_clew
from ledger import Ledger
from npm import alone_in
from records import record_differences
from compaction import wait_for
from released_data import RELEASES, unpack

NAMES = sorted(path.name for path in RELEASES.iterdir() if path.is_dir())
LAST = "5cf2416"

# Answers that were wrong and are corrected, by release: a pattern of the difference, and why.
CORRECTED = {"017750c": {}, "a03f1ba": {}, "d964a46": {}, "06a1f13": {}, "dd8f832": {}, "5cf2416": {}}


def having(*folders):
    """The releases that left data in one of these folders, each with the folder."""
    return [(release, folder) for release in NAMES for folder in folders if (RELEASES / release / folder).is_dir()]


def check(release, folder, server, first=0, every=1):
    """Compares with what the release answered, apart from what is corrected. All traces are searched for, and every
    so many are compared span by span."""
    part = slice(None) if THOROUGH else slice(first, None, every)
    want = json.loads((RELEASES / release / folder / "answers.json").read_text())
    found = differences(want, server.url, part)
    if (counts := RELEASES / release / folder / "counts.json").exists():
        found += count_differences(json.loads(counts.read_text()), server)
    if (records := RELEASES / release / folder / "records.json").exists():
        found += record_differences(json.loads(records.read_text()), server)
    found = [each for each in found if not any(re.search(pattern, each) for pattern in CORRECTED[release])]
    assert not found, "\n".join([*found[:20], f"{len(found)} differences"])


@pytest.mark.parametrize("release,folder", having("one", "merged"))
def test_the_data_of_a_process_opens_whole(clew, release, folder):
    # Rollups would otherwise expire 90 days after the release.
    server = clew("multitenancy_enabled=true", "compactor.retention.rollups=36500d", run=False)
    unpack(release, folder, server.dir)
    server.start()
    assert server.get("/status/cluster").json()["feature_level"]["level"] >= 8
    check(release, folder, server)
    # Its log becomes blocks of today, and new spans go beside it.
    ledger = Ledger(server, metadata=(("x-scope-orgid", "newcomer"),))
    assert ledger.send(ledger.batch())
    server.flush()
    check(release, folder, server, every=5)
    assert server.stop() == 0
    server.start()
    check(release, folder, server, first=1, every=10)


@pytest.fixture
def fixed_ports():
    """One test process at a time uses the ports that the data of a cluster names."""
    with alone_in(pathlib.Path(tempfile.gettempdir()) / f"clew-test-fixed-ports-{os.getuid()}"):
        yield


@pytest.mark.parametrize("release", [release for release, _ in having("cluster")])
def test_the_data_of_a_cluster_opens_whole(fixed_ports, clew, release, tmp_path):
    unpack(release, "cluster", tmp_path)
    ports = [27_300 + 10 * number for number in range(3)]
    members = ",".join(f"127.0.0.1:{port + 95}" for port in ports)
    nodes = []
    for number, port in enumerate(ports, 1):
        node = clew(f"node.name=node-{number}", f"node.zone=zone-{number}", "multitenancy_enabled=true",
                    f"bucket.url={tmp_path}/data/bucket", f"metastore.members=[{members}]", run=False)
        # The data names the nodes by these.
        node.http_port, node.grpc_port, node.otlp_http_port, node.rpc_port = (
            port, port + 17, port + 18, port + 95)
        (tmp_path / "data" / f"node-{number}").rename(node.data)
        nodes.append(node.start(wait=False))
    for node in nodes:
        node.wait_ready(120)
    wait_until(lambda: all(shard["healthy"] for shard in nodes[0].get("/status/cluster").json()["shards"]),
               "healthy shards")
    for number, node in enumerate(nodes):
        check(release, "cluster", node, first=number, every=len(nodes))
    # A flush answers 503 while a shard elects a leader, as it may on a busy machine.
    wait_for(lambda: http("POST", nodes[0].url + "/flush", timeout=120).status == 204, "a flush")
    check(release, "cluster", nodes[-1], every=10)


def test_the_settings_of_the_last_release_are_taken(tmp_path):
    """All at once in a file, each alone by --set and in the environment."""
    released, path = yaml.safe_load((RELEASES / LAST / "settings.yaml").read_text()), tmp_path / "settings.yaml"
    # A step of the upgrade notes.
    del released["ingester"]["trace_horizon"], released["querier"]["trace_horizon"]
    path.write_text(yaml.safe_dump(released))
    done = run_checked("config", "--config", str(path))

    def leaves(tree, prefix=""):
        for key, value in tree.items():
            if isinstance(value, dict):
                yield from leaves(value, f"{prefix}{key}.")
            else:
                yield prefix + key, value

    settings = dict(leaves(yaml.safe_load(path.read_text())))
    assert len(settings) > 100
    texts = {key: json.dumps(value) if isinstance(value, (list, bool)) else str(value)
             for key, value in settings.items() if value is not None}
    sets = [word for key, text in texts.items() for word in ("--set", f"{key}={text}")]
    variables = {"CLEW_" + key.replace(".", "_").upper(): text for key, text in texts.items()}
    assert run_clew("config", *sets).stdout == done.stdout
    assert run_clew("config", env=variables).stdout == done.stdout


def commands(how):
    """The lines with their variables and the words after `clew`."""
    for line in (RELEASES / LAST / "commands.txt").read_text().splitlines():
        if line.startswith(f"{how} "):
            words = shlex.split(line.removeprefix(f"{how} "))
            at = words.index("clew")
            yield line, dict(word.split("=", 1) for word in words[:at]), words[at + 1:]


def test_its_command_lines_are_read():
    for line, variables, words in commands("read"):
        done = run_clew(*words, "--help", env=variables)
        assert done.returncode == 0, f"{line}\n{done.stderr}"


# Where to ask, for commands that would ask at the default ports.
ADDRESSES = {
    "cluster": ("--addr", "rpc"), "catalog": ("--addr", "rpc"), "block": ("--addr", "rpc"),
    "analyse": ("--addr", "rpc"), "fsck": ("--addr", "rpc"), "tenant set": ("--addr", "rpc"),
    "tenant remove": ("--url", "http"), "delete": ("--url", "http"), "explain": ("--url", "http"),
    "health": ("--url", "http"), "tenant limit": ("--addr", "rpc"), "tenant show": ("--addr", "rpc"),
}


def test_its_command_lines_work(clew):
    # Without a compactor objects stay while they are looked at.
    server = clew(roles=["distributor", "ingester", "metastore", "querier"], run=False)
    unpack(LAST, "one", server.dir)
    server.start()
    server.flush()
    listed = run_clew("block", "list", "--json", "--addr", server.rpc_addr)
    there = {
        "MEMBER": server.rpc_addr, "QUERY": "{ status = error }", "TENANT": "single-tenant",
        "shop": "single-tenant",
        "OBJECT": re.search(r"flush/[\w/-]+\.clew", listed.stdout)[0],
        "http://localhost:3200": server.url,
        "http://localhost:4318": f"http://{server.host}:{server.otlp_http_port}",
        "clew.yaml": str(RELEASES / LAST / "clew.yaml"),
    }
    for line, variables, words in commands("run"):
        words = [there.get(word, word) for word in words]
        option, place = ADDRESSES.get(" ".join(words[:2])) or ADDRESSES.get(words[0]) or ("", "")
        if option and option not in words:
            words += [option, server.rpc_addr if place == "rpc" else server.url]
        if words[:2] in (["block", "show"], ["block", "verify"], ["block", "export"]) or (
                words[0] in ("analyse", "fsck") or words[:2] == ["catalog", "list"]):
            words += ["--data-dir", str(server.data)]
        if "CLEW_NODE_ADVERTISE_ADDR" in variables:
            # The cluster of the guide left port 9095 open, and needs a step of the upgrade notes.
            assert "rpc.tls" in run_clew(*words, env=variables).stderr
            words += [f"--set=rpc.tls.{name}_file=node.pem" for name in ("ca", "cert", "key")]
        done = run_clew(*words, env=variables, text=False, timeout=120)
        assert done.returncode == 0, f"{line}\n{done.stderr.decode()}"
