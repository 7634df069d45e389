"""Two steps of `make chaos`, so that it cannot rot: without cut links, which need root and a namespace of their
own."""

import pytest

import chaos


@pytest.mark.long
@pytest.mark.xdist_group("load")
def test_two_steps_of_chaos(clew):
    lines = []
    chaos.run(clew, seed=4, minutes=5, network=None, log=lines.append, steps=2, checked=None)
    done = [line for line in lines if not line.startswith(" ")]
    assert len(done) == 3, lines
