"""With CI=true, a test that is skipped for a missing tool fails, so that a green run means that it ran."""

import os
import re

import pytest

# What `make test` cannot install: privileges, IPv6, the OpenTelemetry Collector, and the packages of a release build.
UNAVOIDABLE = re.compile(r"needs root|IPv6|OTELCOL|make package")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    report = yield
    if report.skipped and os.environ.get("CI") == "true" and not hasattr(report, "wasxfail"):
        _, _, reason = report.longrepr
        if not UNAVOIDABLE.search(reason):
            report.outcome, report.longrepr = "failed", f"{reason}; with CI=true, this is a failure"
    return report
