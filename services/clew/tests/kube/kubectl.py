"""kubectl and Helm, bound to one context and one namespace."""

import json
import shlex
import subprocess
import time
from dataclasses import dataclass

from kube import Manifest


class CommandError(Exception):
    pass


def run(*command: str, quiet: bool = False) -> str:
    """Returns the standard output. Unless `quiet`, it prints the command, for the report of a failed test."""
    if not quiet:
        print(time.strftime("%H:%M:%S"), shlex.join(command), flush=True)
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if done.returncode != 0:
        raise CommandError(f"{shlex.join(command)} exited with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


@dataclass(frozen=True)
class Kubectl:
    context: str
    namespace: str

    def __call__(self, *arguments: str, quiet: bool = False) -> str:
        return run(*self.command(*arguments), quiet=quiet)

    def command(self, *arguments: str) -> list[str]:
        return ["kubectl", f"--context={self.context}", f"--namespace={self.namespace}", *arguments]

    def list_objects(self, kind: str, selector: str = "") -> list[Manifest]:
        listed = json.loads(self("get", kind, f"--selector={selector}", "--output=json", quiet=True))
        return list(listed["items"])


@dataclass(frozen=True)
class Helm:
    program: str
    context: str
    namespace: str

    def __call__(self, *arguments: str) -> str:
        return run(self.program, *arguments, f"--kube-context={self.context}", f"--namespace={self.namespace}")
