"""Damages blocks in the bucket, and checks that responses report it."""

from ledger import Ledger

KEEP_OUT = "X-Clew-Partial"


def objects(server):
    """The files of the bucket, oldest first."""
    files = [path for path in (server.data / "bucket").rglob("*.clew") if path.is_file()]
    return sorted(files, key=lambda path: path.stat().st_mtime_ns)


def two_blocks(clew):
    """A stopped server with two blocks; the second is in the second file."""
    server = clew()
    server.errors_expected = True
    early, late = Ledger(server, seed=1), Ledger(server, seed=2)
    assert early.send(early.batch())
    server.flush()
    (first,) = objects(server)
    assert late.send(late.batch())
    server.flush()
    assert server.stop() == 0
    (second,) = set(objects(server)) - {first}
    return server, early, late, second


def flip(path, positions):
    content = bytearray(path.read_bytes())
    for at in positions:
        content[at] ^= 0xFF
    path.write_bytes(content)


def everywhere(path):
    flip(path, range(0, path.stat().st_size, 7))


def deleted(path):
    path.unlink()


def check_partial(answer, key):
    assert answer.status == 200, answer
    assert answer.headers[KEEP_OUT], "a client that does not know PARTIAL in JSON has the header"
    assert key in answer.headers[KEEP_OUT]
    body = answer.json()
    assert body["status"] == "PARTIAL"
    assert key in body["message"]
