"""`make test` runs a sample of each matrix of cases, and `make test-long` all of it."""

import pytest


def with_sample(cases, *sample):
    """The cases as parameters of a test. Those that are not in the sample are marked as long."""
    assert all(case in cases for case in sample)
    return [case if case in sample else long_case(case) for case in cases]


def long_case(case):
    return pytest.param(*(case if type(case) is tuple else [case]), marks=pytest.mark.long)
