"""Waiting for a condition, with a deadline."""

import time
from collections.abc import Callable


def wait_for[T](what: str, check: Callable[[], T | None], timeout: float = 300, interval: float = 0.5) -> T:
    """Returns the first true result of `check`. The deadline only keeps a failing test from hanging."""
    deadline = time.monotonic() + timeout
    while not (result := check()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {timeout:.0f} s for {what}")
        time.sleep(interval)
    return result
