"""Leaves long tests to `make test-long`, and reports what is skipped.

With CI=true, a test that is skipped for a missing tool fails, so that a green run means that it ran.
"""

import gc
import os
import re

import pytest

# What `make test` leaves out or cannot install: privileges, IPv6, the OpenTelemetry Collector, and release packages.
EXPECTED = re.compile(r"make test-long|needs root|IPv6|OTELCOL|make package")


def pytest_configure(config):
    config.addinivalue_line("markers", "long: runs only in `make test-long`")
    # Collect garbage less often: test data has many objects and few cycles.
    gc.set_threshold(50_000)


def pytest_collection_modifyitems(items):
    for item in items:
        if item.get_closest_marker("long") and not os.environ.get("THOROUGH"):
            item.add_marker(pytest.mark.skip("takes long: run make test-long"))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    report = yield
    if report.skipped and not hasattr(report, "wasxfail"):
        reason = " ".join(report.longrepr[2].removeprefix("Skipped: ").split())
        if os.environ.get("CI") == "true" and not EXPECTED.search(reason):
            report.outcome, report.longrepr = "failed", f"{reason}; with CI=true, this is a failure"
        elif directory := os.environ.get("TEST_REPORT"):
            with open(f"{directory}/skipped", "a") as skipped:
                skipped.write(f"{item.path.name}::{item.name[:100]}\t{reason}\n")
    return report
