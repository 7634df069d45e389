"""A store that throttles, and whose address comes from the environment."""

import contextlib

from faulty_store import FaultyStore
from ledger import Ledger
from stores import moto, s3_settings

SETTINGS = [setting for setting in s3_settings(0, "") if not setting.startswith("bucket.endpoint=")]


def test_a_search_waits_for_a_store_that_throttles(clew):
    with contextlib.closing(moto()) as store, contextlib.closing(FaultyStore(store.port)) as proxy:
        env = {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{proxy.port}"}
        server = clew(*SETTINGS, "compactor.fan_in=100", env=env, wait=False)
        server.errors_expected = True
        server.wait_dead()
        assert "set AWS_ALLOW_HTTP=true" in server.log_text()

        server = clew(*SETTINGS, "compactor.fan_in=100", env={**env, "AWS_ALLOW_HTTP": "true"})
        ledger, throttled = Ledger(server), []
        for number in range(10):
            assert ledger.send(ledger.batch(number=number))
            server.flush()

        def throttles(request):
            # More than the retry budget has.
            is_throttled = request.path.endswith(".clew") and len(throttled) < 70
            throttled.extend([request.command] * is_throttled)
            return is_throttled

        proxy.throttles = throttles
        found = server.search("{}", limit=1_000)
        assert (len(found["traces"]), found.get("message")) == (len(ledger.acked), None)
        assert set(throttled) == {"GET"}
        assert server.stop() == 0
