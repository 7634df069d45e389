"""`make kube-test` refuses what it cannot do safely, and says why."""

import subprocess
import sys

import pytest

from kube import REPOSITORY
from kube.cluster.host import unmet_requirements


def test_an_unsupported_host_is_refused_with_the_reasons(tmp_path):
    (tmp_path / "self").mkdir()
    (tmp_path / "self/cgroup").write_text("0::/user.slice\n")
    (tmp_path / "filesystems").write_text("nodev\tproc\n\text4\n")
    reasons = "\n".join(unmet_requirements(tmp_path))
    assert all(reason in reasons for reason in ("cgroup v1", "modprobe overlay", "modprobe br_netfilter"))


@pytest.mark.parametrize("option", ["--context=kind-kind", "--values=values.yaml"])
def test_an_existing_cluster_needs_a_name_and_values(tmp_path, option):
    command = [sys.executable, "-m", "kube", f"--tools={tmp_path}", "--check", option]
    done = subprocess.run(command, cwd=REPOSITORY / "services/clew/tests", capture_output=True, text=True)
    assert (done.returncode, "needs both --context and --values" in done.stderr) == (2, True)
