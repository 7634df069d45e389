"""A Kubernetes cluster with three nodes and real containers, in Linux namespaces of its own without a route out."""
