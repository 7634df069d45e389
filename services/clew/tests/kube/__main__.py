"""Runs the scenarios on a test cluster that it starts and removes, or on the cluster that --context names.

Other arguments go to pytest, such as `-k drain`.
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from kube import REPOSITORY
from kube.cluster.host import unmet_requirements
from kube.cluster.sandbox import run_in_sandbox
from kube.control_plane import CONTEXT

TERMINATION_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def parse_arguments() -> tuple[argparse.Namespace, list[str]]:
    parser = argparse.ArgumentParser(prog="make kube-test", description=__doc__, allow_abbrev=False)
    parser.add_argument("--tools", type=Path, required=True, help="the directory for the programs of Kubernetes")
    parser.add_argument("--helm", default="helm4", help="helm4 (the default), helm3, or another Helm program")
    parser.add_argument("--context", help="the kubeconfig context of an existing cluster")
    parser.add_argument("--values", type=Path, help="with --context: the chart's values for the image and the bucket")
    parser.add_argument("--shell", action="store_true", help="open a shell in the test cluster, and run no scenario")
    parser.add_argument("--check", action="store_true", help="only check the arguments and this machine")
    options, pytest_arguments = parser.parse_known_args()
    if bool(options.context) != bool(options.values):
        parser.error("an existing cluster needs both --context and --values")
    if options.context and options.shell:
        parser.error("--shell is for the test cluster, and cannot be used with --context")
    return options, pytest_arguments


def exit_with_cleanup(received: int, _: object) -> None:
    """Further signals are ignored, so that they cannot interrupt the cleanup."""
    for number in TERMINATION_SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    sys.exit(128 + received)


def run_on_test_cluster(tools: Path, command: list[str], state: Path) -> int:
    try:
        status = run_in_sandbox(state, tools / "bin", command)
        if status != 0 and (state / "logs").exists():
            logs = tools / "logs"
            shutil.rmtree(logs, ignore_errors=True)
            shutil.copytree(state / "logs", logs)
            print(f"The logs of the cluster's daemons are in {logs}", file=sys.stderr)
        return status
    finally:
        shutil.rmtree(state)


def main() -> int:
    options, pytest_arguments = parse_arguments()
    if not options.context and (reasons := unmet_requirements()):
        advice = 'To use an existing cluster, such as kind, see "Tests on Kubernetes" in CONTRIBUTING.md.'
        sys.exit("\n".join(["This machine cannot run the test cluster:", *(f"  {each}" for each in reasons), advice]))
    if options.check:
        return 0

    tools = options.tools.resolve()
    scenarios = Path(__file__).with_name("scenarios")
    pytest = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-xv", "-rsfE", "--tb=short", str(scenarios)]
    pytest += [f"--helm={options.helm}", *pytest_arguments]
    install = [REPOSITORY / ".ci/kubernetes", tools]
    if options.context:
        os.environ["PATH"] += f":{tools / 'bin'}"
        programs = ("kubectl", options.helm)
        if not all(map(shutil.which, programs)):
            subprocess.run(install)
        if missing := [program for program in programs if not shutil.which(program)]:
            sys.exit(f"Not installed: {', '.join(missing)}. To use your own Helm, add --helm helm.")
        cluster = [f"--context={options.context}", f"--values={options.values}", "--port-forward"]
        # Nothing stands between pytest and Ctrl-C, so that it can delete its namespace.
        os.execv(sys.executable, [*pytest, *cluster])

    if status := subprocess.run([*install, "--nodes"]).returncode:
        return status
    for number in TERMINATION_SIGNALS:
        signal.signal(number, exit_with_cleanup)
    state = Path(tempfile.mkdtemp(prefix="clew-kube-"))
    cluster = [f"--context={CONTEXT}", f"--values={state / 'values.json'}"]
    return run_on_test_cluster(tools, ["bash"] if options.shell else [*pytest, *cluster], state)


if __name__ == "__main__":
    sys.exit(main())
