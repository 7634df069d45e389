"""Server processes that share a directory for their logs, and end together."""

import subprocess
from collections.abc import Callable, Mapping
from pathlib import Path

from kube.waiting import wait_for


def flags(**values: object) -> list[str]:
    """Turns `bind_address="::1"` into `--bind-address=::1`."""
    return [f"--{name.replace('_', '-')}={value}" for name, value in values.items()]


class DaemonGroup:
    def __init__(self, directory: Path, environment: Mapping[str, str]) -> None:
        self._directory = directory
        self._environment = environment
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self.logs = directory / "logs"
        self.logs.mkdir(parents=True, exist_ok=True)

    def start(self, name: str, *command: str | Path) -> int:
        """Returns the PID. The process is killed when the calling thread ends, so not even a crash leaves it behind."""
        with (self.logs / f"{name}.log").open("ab") as log:
            self._processes[name] = subprocess.Popen(
                ["setpriv", "--pdeathsig=KILL", *command],
                cwd=self._directory,
                env=self._environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        return self._processes[name].pid

    def wait_for(self, what: str, check: Callable[[], object]) -> None:
        """Waits for a condition, but fails at once, with the end of its log, if a process has exited."""

        def check_while_running() -> object:
            for name, process in self._processes.items():
                if process.poll() is not None:
                    log = (self.logs / f"{name}.log").read_text(errors="replace")
                    raise RuntimeError(f"{name} exited with status {process.returncode}:\n{log[-3000:]}")
            return check()

        wait_for(what, check_while_running)

    def stop(self) -> None:
        while self._processes:
            _, process = self._processes.popitem()
            process.kill()
            process.wait()
