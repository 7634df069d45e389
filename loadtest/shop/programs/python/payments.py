"""Charges cards at an external provider: Flask and requests. Its exceptions are caught, so only logs have them."""
# mypy: disable-error-code="import-not-found, import-untyped, untyped-decorator"

import logging
import os

import flask
import requests
import waitress
from shop_ledger import count, counted

app = flask.Flask("payments")
logger = logging.getLogger("payments")


def charge_at_provider(cents: int, currency: str) -> float:
    with counted("payments -> provider"):
        url = f"http://{os.environ['SHOP_PROVIDER']}/v1/charges"
        response = requests.post(url, json={"cents": cents, "currency": currency}, timeout=10)
        response.raise_for_status()
    # Deliberate bug: the rate may be null.
    return float(cents * response.json()["exchange_rate"])


@app.get("/ready")
def ready() -> str:
    return "ok"


@app.post("/charges")
def charge() -> tuple[str, int]:
    if flask.request.headers.get("Authorization") != f"Bearer {os.environ.get('TOKEN', 'orders')}":
        logger.warning("Rejected an unknown token")
        return "unknown token", 401
    try:
        return str(charge_at_provider(int(flask.request.form["cents"]), flask.request.form["currency"])), 201
    except Exception:
        logger.exception("Could not charge the card")
        return "failed", 500


@app.after_request
def count_request(response: flask.Response) -> flask.Response:
    count("payments", response.status_code < 500)
    return response


if __name__ == "__main__":
    waitress.serve(app, listen=os.environ["SHOP_PAYMENTS"], threads=int(os.environ.get("WORKERS", "16")))
