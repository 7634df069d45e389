"""The version and the address of the project are set in Cargo.toml, and everything else follows."""

import re
import shutil
import subprocess
import sys
import tomllib

import yaml

from chart import CHART, ROOT, helm
from harness import run_clew

WORKSPACE = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]
VERSION = WORKSPACE["package"]["version"]


def copy_metadata(root, *arguments):
    return subprocess.run([sys.executable, root / "packaging" / "metadata.py", *arguments], check=False).returncode


def test_everything_has_the_version_of_the_workspace():
    assert copy_metadata(ROOT, "--check") == 0
    assert run_clew("version").stdout.split()[1] == VERSION
    assert set(re.findall(r"image: \W?clew:([\d.]+)", helm("template", "clew", str(CHART)).stdout)) == {VERSION}
    assert re.search(r"^## (\S+)", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)[1] == VERSION


def test_a_new_version_and_address_reach_the_chart_and_its_alerts(tmp_path):
    for name in ("docs", "helm", "packaging"):
        shutil.copytree(ROOT / name, tmp_path / name)
    address = "https://git.example/clew"
    (tmp_path / "Cargo.toml").write_text(f'[workspace.package]\nversion = "7.8.9"\nrepository = "{address}"\n')
    assert [copy_metadata(tmp_path, *flags) for flags in (["--check"], [], ["--check"])] == [1, 0, 0]
    chart = tmp_path / "helm" / "clew"
    assert yaml.safe_load((chart / "Chart.yaml").read_text())["home"] == address
    for own, page in [({}, f"{address}/blob/main/docs/runbooks.md"),
                      ({"runbookUrl": "https://wiki.example/clew"}, "https://wiki.example/clew")]:
        values = {"monitoring": {"prometheusRule": {"enabled": True, **own}}}
        text = helm("template", "clew", str(chart), values=values).stdout
        assert "clew:7.8.9" in text and set(re.findall(r"runbook_url: (\S+)#", text)) == {page}


def test_pages_name_the_oldest_rust():
    for name in ("README.md", "docs/operations/install.md"):
        named = re.findall(r"Rust\S* (1\.\d+)", (ROOT / name).read_text())
        assert set(named) == {WORKSPACE["package"]["rust-version"]}, name


def test_the_crate_that_unifies_features_has_every_dependency():
    manifest = tomllib.loads((ROOT / "libs/testing/test-features" / "Cargo.toml").read_text())
    external = {name for name in WORKSPACE["dependencies"] if not name.startswith("clew-")}
    # Only `make fuzz` builds libFuzzer.
    assert external - {*manifest["dependencies"], *manifest["build-dependencies"]} == {"libfuzzer-sys"}
