"""Traces for the pages that show the service map."""

import time

from ledger import CLIENT, MILLISECOND, MINUTE, Ledger, request, span

LONG_NAME = "a-service-whose-name-has-no-end-" + "x" * 150


class Traces:
    """Collects spans by their resource, and sends them at once."""

    def __init__(self, server):
        self.ledger = Ledger(server)
        self.now = time.time_ns()
        self.spans = {}

    def add(self, service, parent=None, *, ago=20, ms=10, after_ms=0, version="1.0", **fields):
        """A root span `ago` minutes old, or a child that starts `after_ms` after its parent."""
        random = self.ledger.random
        start = parent.start_time_unix_nano if parent else self.now - ago * MINUTE
        added = span(parent.trace_id if parent else random.randbytes(16), random.randbytes(8),
                     parent.span_id if parent else b"", start=start + after_ms * MILLISECOND,
                     duration=ms * MILLISECOND, **fields)
        self.spans.setdefault((service, version), []).append(added)
        return added

    def call(self, caller, parent, service, **fields):
        return self.add(service, self.add(caller, parent, kind=CLIENT, **fields), **fields)

    def send(self):
        merged, *others = (request(spans, service, service__version=version)
                           for (service, version), spans in self.spans.items())
        for message in others:
            merged.resource_spans.extend(message.resource_spans)
        assert self.ledger.send(merged, timeout=60)
