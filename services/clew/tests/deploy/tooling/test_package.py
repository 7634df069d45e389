"""Packages install the program outside the checkout, and there it stores and finds traces.

They hold the binary under test. `PACKAGES=dist` tests those of `make package` instead.
"""

import json
import os
import pathlib
import re
import subprocess
import sys
import tarfile

import pytest
import yaml

import harness
from chart import ROOT
from harness import BINARY, Clew
from traces import send

LOADTEST = os.environ.get("CLEW_LOADTEST") or str(pathlib.Path(BINARY).with_name("clew-loadtest"))


@pytest.fixture(scope="module")
def packages(tmp_path_factory):
    """The folder with all packages."""
    if built := os.environ.get("PACKAGES"):
        return pathlib.Path(built).resolve()
    programs, out = tmp_path_factory.mktemp("programs"), tmp_path_factory.mktemp("packages")
    for name, path in (("clew", BINARY), ("clew-loadtest", LOADTEST)):
        subprocess.run(["strip", "-o", programs / name, path], check=True)
    subprocess.run([sys.executable, ROOT / "packaging" / "package.py", programs, out], check=True,
                   env={**os.environ, "GZIP_LEVEL": "1"})
    return out


@pytest.fixture
def installed(packages, tmp_path):
    """Unpacks a package, and says where the program is."""
    def install(kind):
        if kind == "debian":
            (package,) = packages.glob("*.deb")
            subprocess.run(["dpkg-deb", "--extract", package, tmp_path], check=True)
            return tmp_path / "usr" / "bin"
        (package,) = packages.glob("*-linux-*.tar.gz")
        subprocess.run(["tar", "xzf", package, "-C", tmp_path], check=True)
        (folder,) = tmp_path.iterdir()
        return folder
    return install


@pytest.mark.parametrize("kind", ["debian", "tarball"])
def test_an_installed_program_stores_and_finds_traces(kind, installed, monkeypatch, tmp_path):
    monkeypatch.setattr(harness, "BINARY", str(installed(kind) / "clew"))
    monkeypatch.chdir(tmp_path)
    server, trace_id = Clew(), "a" * 31 + "1"
    try:
        server.start()
        send(server.otlp_http, trace_id)
        assert server.trace_spans(trace_id) == ["b000000000000001"]
        server.flush()
        assert server.stop() == 0
        server.start()
        assert server.found_ids('{ resource.service.name = "packaged" }') == [trace_id]
    finally:
        server.close()


def test_the_service_runs_what_the_package_installs(packages, installed):
    programs = installed("debian")
    root = programs.parents[1]
    unit = (root / "usr/lib/systemd/system/clew.service").read_text()
    program, *arguments = re.search(r"^ExecStart=(.*)$", unit, re.MULTILINE)[1].split()
    settings = root / arguments[-1][1:]
    assert (root / program[1:]).exists() and arguments[:2] == ["serve", "--config"]
    done = subprocess.run([programs / "clew", "config", "--config", settings], capture_output=True, text=True,
                          env=harness.clean_env(), check=False)
    assert done.returncode == 0, done.stderr
    assert yaml.safe_load(done.stdout)["data_dir"] == "/var/lib/clew"
    assert yaml.safe_load(done.stdout)["listen_host"] == "127.0.0.1"
    assert "\nStateDirectoryMode=0700\n" in unit
    (package,) = packages.glob("*.deb")
    kept = subprocess.run(["dpkg-deb", "--info", package, "conffiles"], capture_output=True, text=True, check=True)
    assert kept.stdout.split() == ["/etc/clew/clew.yaml"]


def dockerfile():
    """What the last stage of the Dockerfile sets, by instruction."""
    text = (ROOT / "Dockerfile").read_text().replace("\\\n", " ")
    found = {}
    for line in text[text.rindex("\nFROM "):].splitlines():
        word, _, rest = line.partition(" ")
        found[word] = f"{found[word]} {rest}" if word == "ENV" and word in found else rest
    return found


def test_the_image_is_that_of_the_dockerfile(packages):
    (path,) = packages.glob("*-image-*.tar")
    with tarfile.open(path) as archive:
        def read(name):
            return json.load(archive.extractfile(name))

        (described,) = read("manifest.json")
        (manifest,) = read("index.json")["manifests"]
        manifest = read("blobs/" + manifest["digest"].replace(":", "/"))
        assert described["Config"] == "blobs/" + manifest["config"]["digest"].replace(":", "/")
        assert re.fullmatch(r"clew:\d+\.\d+\.\d+", described["RepoTags"][0])
        config = read(described["Config"])["config"]
        with tarfile.open(fileobj=archive.extractfile(described["Layers"][0])) as layer:
            files = {entry.name: entry for entry in layer}
    assert files["usr/bin/clew"].mode == files["usr/bin/clew-loadtest"].mode == 0o755
    assert {name for name, entry in files.items() if entry.uid == 65532} == {"var/lib/clew"}
    assert files["var/lib/clew"].mode == 0o700 and "CLEW_LISTEN_HOST=0.0.0.0" in config["Env"]
    wanted = dockerfile()
    assert config["User"] == wanted["USER"] and config["WorkingDir"] == wanted["WORKDIR"]
    assert config["Entrypoint"] == json.loads(wanted["ENTRYPOINT"])
    assert config["Cmd"] == json.loads(wanted["CMD"])
    assert config["Env"] == wanted["ENV"].split()
    assert list(config["ExposedPorts"]) == [f"{port}/tcp" for port in wanted["EXPOSE"].split()]
    labels = dict(re.findall(r'(\S+)="([^"]*)"', wanted["LABEL"]))
    assert config["Labels"] == labels
    health = re.fullmatch(r"--interval=(\d+)s --timeout=(\d+)s --start-period=(\d+)s CMD (.*)",
                          wanted["HEALTHCHECK"])
    assert config["Healthcheck"]["Test"] == ["CMD", *json.loads(health[4])]
    times = [config["Healthcheck"][key] // 10**9 for key in ("Interval", "Timeout", "StartPeriod")]
    assert times == [int(health[n]) for n in (1, 2, 3)]


@pytest.mark.skipif(not os.environ.get("PACKAGES") or os.geteuid() != 0,
                    reason="only programs of `make package` run without libraries; chroot needs root")
@pytest.mark.parametrize("name", ["clew", "clew-loadtest"])
def test_a_packaged_program_needs_no_other_file(name, installed):
    folder = installed("tarball")
    done = subprocess.run(["chroot", folder, f"/{name}", "--help"], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done
