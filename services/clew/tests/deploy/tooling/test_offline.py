"""After `make vendor`, RocksDB builds without a registry, and writes only where it may."""

import os
import shutil
import subprocess

import pytest

from chart import ROOT

# Stands in for the C++ compiler and the archiver: it creates their output, and nothing else.
STUB = """#!/bin/sh
for word; do
  case $word in *.o | *.a) touch "$word" ;; esac
done
"""


def copy_rocksdb_crate(checkout):
    """Makes a workspace of that crate alone, with the locked versions of its dependencies."""
    shutil.copytree(ROOT / "libs/store/rocksdb-sys", checkout / "libs/store/rocksdb-sys")
    for name in ("Makefile", "Cargo.lock"):
        shutil.copy(ROOT / name, checkout)
    (checkout / "Cargo.toml").write_text("""
        [workspace]
        resolver = "3"
        members = ["libs/store/rocksdb-sys"]
        package = { edition = "2024", rust-version = "1.100", license = "Apache-2.0", repository = "", publish = false }
        dependencies = { serde_json = "1" }
    """)
    subprocess.run(["cargo", "update", "--workspace", "--quiet"], cwd=checkout, check=True)


@pytest.mark.long
def test_rocksdb_builds_from_vendored_sources(tmp_path):
    checkout, target, stub = tmp_path / "checkout", tmp_path / "target", tmp_path / "stub"
    copy_rocksdb_crate(checkout)
    stub.write_text(STUB)
    stub.chmod(0o755)
    env = {**os.environ, "MAKEFLAGS": ""}
    vendored = subprocess.run(["make", "-s", "vendor"], cwd=checkout, env=env, capture_output=True, text=True)
    assert vendored.returncode == 0, vendored.stderr
    (checkout / ".cargo").mkdir()
    (checkout / ".cargo" / "config.toml").write_text(vendored.stdout)

    env |= {"CARGO_HOME": str(tmp_path / "empty"), "CARGO_NET_OFFLINE": "true", "CXX": str(stub), "AR": str(stub)}
    env.pop("CLEW_SHARE_ROCKSDB", None)

    def check(**more):
        (checkout / "libs/store/rocksdb-sys" / "sources" / "Cargo.toml").touch()
        done = subprocess.run(["cargo", "check", "--locked", "--target-dir", target], cwd=checkout, env=env | more,
                              capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        return {path.relative_to(target).parts[0].partition("-")[0] for path in target.rglob("librocksdb.a")}

    assert check() == {"debug"}
    assert check(CLEW_SHARE_ROCKSDB="1") == {"debug", "rocksdb"}
    # The sources take a hundred megabytes, and pytest keeps its directories.
    shutil.rmtree(checkout)
