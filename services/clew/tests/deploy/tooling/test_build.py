"""Checkouts that share a build folder rebuild exactly what differs."""

import os
import shutil
import subprocess
import sys

import pytest

from chart import ROOT

SCRIPT = ROOT / ".ci" / "shared-target"
MANIFEST = '[package]\nname = "say"\nversion = "0.1.0"\nedition = "2021"\n[workspace]\n'


def checkout(folder, word):
    (folder / "src").mkdir(parents=True)
    (folder / "Cargo.toml").write_text(MANIFEST)
    (folder / "src" / "main.rs").write_text(f'fn main() {{ print!("{word}"); }}')
    subprocess.run(["git", "init", "--quiet", folder], check=True)
    return folder


def run(folder, cargo=(SCRIPT, "cargo")):
    """What the program says, and whether it was compiled."""
    env = {**os.environ, "CARGO_TARGET_DIR": str(folder.parent / "target"), "MAKEFLAGS": ""}
    done = subprocess.run([*cargo, "run", "--offline"], cwd=folder, env=env, capture_output=True,
                          text=True, check=True)
    return done.stdout, "Compiling" in done.stderr


def test_contents_decide_what_is_rebuilt(tmp_path):
    older, first = checkout(tmp_path / "older", "old"), checkout(tmp_path / "first", "new")
    assert run(first) == ("new", True)
    shutil.rmtree(first)
    clone = checkout(tmp_path / "clone", "new")
    assert run(clone) == ("new", False)
    assert run(older) == ("old", True)
    assert run(clone) == ("new", True)


def test_a_build_without_the_script_is_not_mistaken_for_the_recorded_one(tmp_path):
    first = checkout(tmp_path / "first", "one")
    clone = checkout(tmp_path / "clone", "one")
    assert run(first) == ("one", True)
    (first / "src" / "main.rs").write_text('fn main() { print!("two"); }')
    assert run(first, cargo=["cargo"]) == ("two", True)
    assert run(clone) == ("one", True)


def test_an_interrupted_build_is_not_mistaken_for_the_recorded_one(tmp_path):
    first, other = checkout(tmp_path / "first", "one"), checkout(tmp_path / "other", "two")
    # Cargo becomes this program, so its parent is the script.
    (other / "src" / "main.rs").write_text("""fn main() {
        let script = std::os::unix::process::parent_id().to_string();
        std::process::Command::new("sh").args(["-c", "kill -9 $0", &script]).status().unwrap();
    }""")
    assert run(first) == ("one", True)
    with pytest.raises(subprocess.CalledProcessError, match="SIGKILL"):
        run(other)
    assert run(first) == ("one", True)


def test_git_is_not_needed(tmp_path):
    (tmp_path / "cargo").symlink_to(shutil.which("echo"))
    done = subprocess.run([sys.executable, SCRIPT, "cargo", "build"], cwd=tmp_path, capture_output=True, text=True,
                          env={"PATH": str(tmp_path), "CARGO_TARGET_DIR": str(tmp_path)}, check=True)
    assert done.stdout == "build\n"
