"""Tests of the chart on a real Kubernetes (`make kube-test`), and the cluster that they run on."""

from pathlib import Path
from typing import Any

REPOSITORY = Path(__file__).resolve().parents[4]

# A Kubernetes object, a part of one, or the values of a chart.
Manifest = dict[str, Any]
