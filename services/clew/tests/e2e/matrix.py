"""`make test` runs a sample of each matrix of cases, and `make test-long` all of it."""

import pytest


def with_sample(cases, *sample):
    """The cases as parameters of a test. Those that are not in the sample are marked as long."""
    assert set(sample) <= set(cases)
    return [case if case in sample else pytest.param(case, marks=pytest.mark.long) for case in cases]
