"""Fixtures: servers that are closed, and whose logs are looked at, whatever happens."""

import uuid

import pytest

import browser
from harness import starter


def pytest_configure(config):
    config.addinivalue_line("markers", "own_server: `server` is a process with default settings, for this test alone")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """Tests that share a server run in one process. This has to happen before xdist reads the marks."""
    for item in items:
        if "clew_of_module" in item.fixturenames:
            item.add_marker(pytest.mark.xdist_group(item.path.stem))


@pytest.fixture
def clew():
    """Starts servers; `clew(settings…, env=…)` returns a ready one."""
    yield from starter()


@pytest.fixture(scope="module")
def clew_of_module():
    """The same for servers that a module shares."""
    yield from starter()


@pytest.fixture(scope="session")
def clew_of_session():
    """The same for servers that all tests of a process share."""
    yield from starter()


@pytest.fixture(scope="session")
def shared_server(clew_of_session):
    # Merges would change the blocks of a test, depending on what other tests have flushed.
    # Retries are stored, so that queries have to count them once.
    return clew_of_session("multitenancy_enabled=true", "querier.leader_wait=25s", "ingester.retry_window=0s",
                           roles=["distributor", "ingester", "metastore", "querier"])


@pytest.fixture
def server(request):
    """A new tenant of the shared server. Tests of the process, and clients that name no tenant, need `own_server`."""
    if request.node.get_closest_marker("own_server") or "use" in request.fixturenames:
        return request.getfixturevalue("clew")()
    return request.getfixturevalue("shared_server").as_tenant(uuid.uuid4().hex)


@pytest.fixture(scope="module")
def use(request):
    """`use(scenario, server, **data)` runs a scenario in a browser: for test_ui_x.py, one of js/ui_x.mjs."""
    return browser.runner(request.path.stem.removeprefix("test_") + ".mjs")
