"""A real S3 server for benchmarks, and the latency of a remote one."""

import asyncio
import contextlib
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path

from cluster import wait_until
from harness import clean_env, free_ports, http

CREDENTIAL = "clew-bench"


async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, delay: float) -> None:
    """Delays each byte, without limiting the bandwidth."""
    loop = asyncio.get_running_loop()
    chunks: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()

    async def read() -> None:
        with contextlib.suppress(OSError):
            while data := await reader.read(1 << 20):
                chunks.put_nowait((loop.time() + delay, data))
        chunks.put_nowait((0, b""))

    reading = asyncio.create_task(read())
    while (chunk := await chunks.get())[1]:
        await asyncio.sleep(chunk[0] - loop.time())
        writer.write(chunk[1])
    writer.close()
    await reading


async def serve_delayed(port: int, target: int, delay: float) -> None:
    async def connect(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", target)
        await asyncio.gather(forward(reader, far_writer, 0), forward(far_reader, writer, delay))

    await (await asyncio.start_server(connect, "127.0.0.1", port)).serve_forever()


@contextlib.contextmanager
def run_bucket(program: list[str], latency: float = 0) -> Iterator[list[str]]:
    """Yields the settings of a bucket in MinIO, whose responses take `latency` seconds longer."""
    port, delayed_port = free_ports(2)
    address = f"127.0.0.1:{port}"
    env = clean_env({"MINIO_ROOT_USER": CREDENTIAL, "MINIO_ROOT_PASSWORD": CREDENTIAL, "MINIO_UPDATE": "off",
                     "MINIO_BROWSER": "off"})
    with tempfile.TemporaryDirectory(prefix="clew-bucket-") as folder:
        Path(folder, "traces").mkdir()
        with subprocess.Popen([*program, "server", "--quiet", "--address", address, folder], env=env) as server:
            try:
                wait_until(lambda: http("GET", f"http://{address}/minio/health/cluster").status == 200, "MinIO", 600)
                if latency:
                    proxy = serve_delayed(delayed_port, port, latency)
                    threading.Thread(target=asyncio.run, args=(proxy,), daemon=True).start()
                    address = f"127.0.0.1:{delayed_port}"
                yield ["bucket.url=s3://traces/clew", f"bucket.endpoint=http://{address}", "bucket.region=us-east-1",
                       f"bucket.access_key_id={CREDENTIAL}", f"bucket.secret_access_key={CREDENTIAL}"]
            finally:
                server.kill()
