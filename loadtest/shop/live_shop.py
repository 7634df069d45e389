"""Starts and stops the processes of the shop, which `.ci/shop` has installed."""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence

from recording import Ledger

PROGRAMS = pathlib.Path(__file__).resolve().parent / "programs"
CACHE = pathlib.Path(os.environ.get("CACHE") or f"{os.environ.get('XDG_CACHE_HOME') or '~/.cache'}/clew").expanduser()
INSTALLED = CACHE / "shop"
COLLECTOR = CACHE / "collector/otelcol"
SERVERS = INSTALLED / "servers/bin"

# Every component is a host of its own, on loopback.
ADDRESSES = {
    "traefik": ("127.0.8.1", 18080),
    "frontend": ("127.0.8.2", 18080),
    "catalog": ("127.0.8.3", 18080),
    "inventory": ("127.0.8.4", 19090),
    "orders": ("127.0.8.5", 18080),
    "payments": ("127.0.8.6", 18080),
    "provider": ("127.0.8.7", 18080),
    "postgres": ("127.0.8.10", 15432),
    "sessions": ("127.0.8.11", 16379),
    "cache": ("127.0.8.12", 16379),
    "rabbitmq": ("127.0.8.13", 15673),
    "epmd": ("127.0.0.1", 14369),
    "collector": ("127.0.8.20", 14318),
    "collector_grpc": ("127.0.8.20", 14317),
}
VERSIONS = {
    "frontend": "3.2.0", "catalog": "1.0.0", "inventory": "0.9.0", "orders": "2.0.0", "payments": "7.0.0",
    "mailer": "1.4.0",
}
PYTHON_SERVICES = ("catalog", "payments", "mailer")
CUSTOMERS = 40
TIMEOUT_SECONDS = 300

# Nothing may ask a cloud's metadata service, and Clew takes no metrics.
SDK_SETTINGS = {
    "OTEL_NODE_RESOURCE_DETECTORS": "env,host,os,process",
    **{f"OTEL_RESOURCE_PROVIDERS_{cloud}_ENABLED": "false" for cloud in ("AWS", "AZURE", "GCP")},
    "OTEL_METRICS_EXPORTER": "none",
}


class ShopError(Exception):
    pass


def address(name: str) -> str:
    return "{}:{}".format(*ADDRESSES[name])


def is_installed() -> bool:
    return (INSTALLED / "installed").exists() and COLLECTOR.exists()


def is_listening(name: str) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(ADDRESSES[name]) == 0


def wait_for(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise ShopError(f"waited {TIMEOUT_SECONDS} s for {what}")
        time.sleep(0.1)


class Shop:
    def __init__(self, state: pathlib.Path, clew_url: str | None, collector: bool) -> None:
        self.state = state
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self._clew_url = clew_url
        self._collector = collector

    def _otlp_url(self, name: str) -> str:
        if self._clew_url and not self._collector:
            return self._clew_url
        # Python's default protocol is gRPC.
        return "http://" + address("collector_grpc" if name in PYTHON_SERVICES else "collector")

    def _command(self, name: str) -> Sequence[object]:
        python, orders = INSTALLED / "venv/bin/python", INSTALLED / "orders/target"
        host, port = ADDRESSES.get(name, ("", 0))
        match name:
            case "collector":
                return [COLLECTOR, f"--config={PROGRAMS}/collector.yaml", *self._clew_exporter()]
            case "postgres":
                return [postgres_program("postgres"), "-D", self.state / "postgres", "-h", host, "-p", port, "-k", "",
                        "-F", "--max_parallel_workers_per_gather=0", "--jit=off"]
            case "sessions" | "cache":
                return [SERVERS / "redis-server", "--bind", host, "--port", port, "--dbfilename", f"{name}.rdb"]
            case "epmd":
                return [SERVERS / "epmd", "-address", host, "-port", port]
            case "rabbitmq":
                return [SERVERS / "rabbitmq-server"]
            case "traefik":
                return [SERVERS / "traefik", "--global.checknewversion=false", "--global.sendanonymoususage=false",
                        f"--entrypoints.web.address={host}:{port}",
                        f"--providers.file.filename={PROGRAMS}/traefik.yaml",
                        f"--tracing.otlp.http.endpoint={self._otlp_url(name)}/v1/traces"]
            case "frontend":
                return ["node", "--require", "@opentelemetry/auto-instrumentations-node/register", "server.js"]
            case "orders":
                # With only the first compiler, latency is steady after seconds.
                return ["java", f"-javaagent:{orders}/opentelemetry-javaagent.jar", "-XX:TieredStopAtLevel=1",
                        "-XX:+UseSerialGC", "-Xmx256m", "-cp", f"{orders}/classes:{orders}/dependency/*", "shop.Orders"]
            case "inventory":
                return [INSTALLED / "inventory/inventory"]
            case "provider":
                return [python, PROGRAMS / "python/provider.py"]
            case _:
                return [python.with_name("opentelemetry-instrument"), python, PROGRAMS / f"python/{name}.py"]

    def _clew_exporter(self) -> list[str]:
        pipelines = {each: {"exporters": [f"file/{each}", "otlphttp"]} for each in ("traces", "logs")}
        config = {"exporters": {"otlphttp": {"endpoint": self._clew_url}}, "service": {"pipelines": pipelines}}
        return [f"--config=yaml:{json.dumps(config)}"] if self._clew_url else []

    def _environment(self, name: str, version: str | None) -> dict[str, str]:
        """Inherits only PATH, so that no proxy or setting of the user's SDKs applies."""
        environment = {"PATH": f"{os.environ['PATH']}:{SERVERS}", "HOME": str(self.state), "LANG": "C.UTF-8"}
        environment |= {f"SHOP_{each.upper()}": address(each) for each in ADDRESSES} | {"SHOP_STATE": str(self.state)}
        if name == "rabbitmq":
            return environment | {
                "PATH": f"{SERVERS}:{os.environ['PATH']}",
                "ERL_EPMD_PORT": str(ADDRESSES["epmd"][1]),
                "ERL_EPMD_ADDRESS": "127.0.0.1",
                "ERL_FLAGS": "-kernel inet_dist_use_interface {127,0,0,1}",
                "RABBITMQ_NODENAME": "shop@localhost",
                "RABBITMQ_NODE_IP_ADDRESS": ADDRESSES[name][0],
                "RABBITMQ_NODE_PORT": str(ADDRESSES[name][1]),
                "RABBITMQ_DIST_PORT": "15674",
                "RABBITMQ_MNESIA_BASE": str(self.state / "rabbitmq"),
                "RABBITMQ_LOG_BASE": str(self.state / "rabbitmq"),
                "RABBITMQ_ENABLED_PLUGINS_FILE": str(self.state / "rabbitmq-plugins"),
            }
        if name not in (*VERSIONS, "traefik"):
            return environment
        resource = f"deployment.environment.name=production,service.instance.id={name}-0"
        if version:
            resource += f",service.namespace={'billing' if name == 'payments' else 'shop'},service.version={version}"
            environment |= {"SHOP_VERSION": version, "OTEL_EXPORTER_OTLP_ENDPOINT": self._otlp_url(name)}
        return environment | SDK_SETTINGS | {"OTEL_SERVICE_NAME": name, "OTEL_RESOURCE_ATTRIBUTES": resource}

    def start(self, *names: str, version: str | None = None, settings: Mapping[str, str] | None = None) -> None:
        for name in names:
            (self.state / f"{name}.ready").unlink(missing_ok=True)
            with (self.state / f"{name}.log").open("ab") as log:
                self.processes[name] = subprocess.Popen(
                    [str(each) for each in self._command(name)],
                    env={**self._environment(name, version or VERSIONS.get(name)), **(settings or {})},
                    cwd=INSTALLED / name if name == "frontend" else self.state,
                    user=postgres_user() if name == "postgres" else None,
                    stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0,
                )
        wait_for(", ".join(names), lambda: all(map(self._is_ready, names)))

    def _is_ready(self, name: str) -> bool:
        if self.processes[name].poll() is not None:
            raise ShopError(f"{name} has ended:\n{(self.state / f'{name}.log').read_text()[-3000:]}")
        if name == "postgres":
            return subprocess.run([*self._psql("postgres"), "-c", ""], capture_output=True).returncode == 0
        return is_listening(name) if name in ADDRESSES else (self.state / f"{name}.ready").exists()

    def kill(self, name: str) -> None:
        process = self.processes.pop(name)
        with contextlib.suppress(ProcessLookupError):
            # PostgreSQL has to end its backends, and free its shared memory.
            os.killpg(process.pid, signal.SIGQUIT if name == "postgres" else signal.SIGKILL)
        process.wait()

    def restart(self, name: str, version: str | None = None, settings: Mapping[str, str] | None = None) -> None:
        self.kill(name)
        self.start(name, version=version, settings=settings)

    def _psql(self, database: str) -> list[str]:
        url = f"postgresql://shop@{address('postgres')}/{database}"
        return [postgres_program("psql"), "--no-psqlrc", "--set=ON_ERROR_STOP=1", url]

    def sql(self, database: str, statements: str) -> None:
        subprocess.run(self._psql(database), input=statements, text=True, check=True, stdout=subprocess.DEVNULL)

    def redis(self, name: str, commands: str) -> None:
        command = [str(SERVERS / "redis-cli"), "-u", f"redis://{address(name)}"]
        subprocess.run(command, input=commands, text=True, check=True, stdout=subprocess.DEVNULL)

    def create_sessions(self) -> None:
        self.redis("sessions", "".join(f"SET session:{each} customer-{each}\n" for each in range(CUSTOMERS)) + "SAVE\n")

    @contextlib.contextmanager
    def flag(self, name: str) -> Iterator[None]:
        """Programs look for these files while they run."""
        (self.state / name).touch()
        try:
            yield
        finally:
            (self.state / name).unlink()

    def ledger_lines(self) -> list[str]:
        return (self.state / "ledger").read_text().split("\n")[:-1]

    def ledger(self, first_line: int = 0) -> Ledger:
        return Ledger.parse(self.ledger_lines()[first_line:])


def postgres_program(name: str) -> str:
    return str((INSTALLED / "postgres").resolve() / name)


def postgres_user() -> str | None:
    """PostgreSQL refuses to run as root."""
    return "nobody" if os.geteuid() == 0 else None


def create_database_cluster(directory: pathlib.Path) -> None:
    directory.mkdir()
    if user := postgres_user():
        directory.parent.chmod(0o711)
        shutil.chown(directory, user)
    command = [postgres_program("initdb"), "--no-sync", "--auth=trust", "--username=shop", "--locale=C", "-EUTF8", "."]
    subprocess.run(command, cwd=directory, user=user, check=True, stdout=subprocess.DEVNULL)


@contextlib.contextmanager
def running_shop(clew_url: str | None = None, collector: bool = True) -> Iterator[Shop]:
    """Without a collector, the programs send straight to Clew, and nothing can be recorded."""
    if not is_installed():
        raise ShopError("the shop is not installed: run make shop-programs")
    for name in ADDRESSES:
        try:
            socket.create_server(ADDRESSES[name]).close()
        except OSError as error:
            raise ShopError(f"cannot use {address(name)} for {name}; does another shop run? {error}") from error
    with tempfile.TemporaryDirectory(prefix="clew-shop-") as state:
        shop = Shop(pathlib.Path(state), clew_url, collector)
        try:
            (shop.state / "ledger").touch()
            create_database_cluster(shop.state / "postgres")
            shop.start("epmd", *(["collector"] if collector else []))
            shop.start("rabbitmq", "postgres", "sessions", "cache", "provider", "inventory")
            shop.sql("postgres", (PROGRAMS / "schema.sql").read_text())
            shop.create_sessions()
            shop.start("orders", *PYTHON_SERVICES, "frontend", "traefik")
            yield shop
        finally:
            for name in reversed(list(shop.processes)):
                shop.kill(name)
