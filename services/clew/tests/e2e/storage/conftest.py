"""Fixtures: an S3 server, and a proxy before it that a test can make fail."""

import contextlib

import pytest

from faulty_store import FaultyStore
from stores import moto


@pytest.fixture(scope="module")
def store():
    with contextlib.closing(moto()) as started:
        yield started


@pytest.fixture
def proxy(store):
    with contextlib.closing(FaultyStore(store.port)) as started:
        yield started
