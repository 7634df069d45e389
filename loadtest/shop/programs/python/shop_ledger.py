"""Counts requests and calls without the help of tracing."""

import contextlib
import os
from collections.abc import Iterator

FILE = os.open(os.path.join(os.environ["SHOP_STATE"], "ledger"), os.O_WRONLY | os.O_APPEND)


def count(key: str, ok: bool) -> None:
    os.write(FILE, f"{key}\t{'ok' if ok else 'failed'}\n".encode())


@contextlib.contextmanager
def counted(key: str) -> Iterator[None]:
    ok = False
    try:
        yield
        ok = True
    finally:
        count(key, ok)
