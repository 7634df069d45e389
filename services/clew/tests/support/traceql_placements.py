"""Puts the traces of the TraceQL tests into heads, blocks or both."""

from dataset import SPANS, TRACES, requests

NAMES_BY_ID = {trace.id: key for key, trace in TRACES.items()}


def fill_head(ledger):
    assert ledger.send(requests(SPANS))


def fill_blocks(ledger):
    assert ledger.send(requests(SPANS))
    ledger.server.flush()


def fill_both(ledger):
    """Every other span is flushed first, a few are sent again as after a lost answer."""
    assert ledger.send(requests(SPANS[::2]))
    ledger.server.flush()
    assert ledger.send(requests(SPANS[1::2]))
    assert ledger.send(requests(SPANS[::5]))


def fill_two_blocks(ledger):
    """The later spans come first, each half in a block of its own, read back after a crash."""
    assert ledger.send(requests(SPANS[1::2]))
    ledger.server.flush()
    assert ledger.send(requests(SPANS[::2] + SPANS[1::7]))
    ledger.server.flush()
    ledger.server.kill9()
    ledger.server.start()


FILLS = {"head": fill_head, "blocks": fill_blocks, "both": fill_both, "two blocks": fill_two_blocks}
