"""Another company's payment API. It runs without instrumentation."""
# mypy: disable-error-code="import-not-found, import-untyped, untyped-decorator"

import os
import pathlib
import random
import time

import flask
import waitress

STATE = pathlib.Path(os.environ["SHOP_STATE"])

app = flask.Flask("provider")


@app.post("/v1/charges")
def charge() -> tuple[dict[str, object], int]:
    if (STATE / "rate-limit").exists() and random.random() < 0.6:
        return {"error": "too many requests"}, 429
    time.sleep(random.lognormvariate(0, 0.15) * (1.2 if (STATE / "slow-provider").exists() else 0.25))
    rates = {"USD": 1.0} if (STATE / "no-euro-rate").exists() else {"USD": 1.0, "EUR": 1.1}
    return {"exchange_rate": rates.get(flask.request.json["currency"])}, 200


if __name__ == "__main__":
    waitress.serve(app, listen=os.environ["SHOP_PROVIDER"], threads=32)
