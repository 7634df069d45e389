"""Waits for a server to refuse its bucket."""



def refused(server):
    """How a process ends that does not take its bucket: with what it says."""
    server.errors_expected = True
    server.start(wait=False)
    assert server.wait_dead() == 1, server.tail()
    return server.tail(3)
