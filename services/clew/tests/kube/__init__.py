"""Tests of the chart on a real Kubernetes (`make kube-test`), and the cluster that they run on."""
