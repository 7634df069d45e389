"""Sends OTLP requests over HTTP."""

import time
import urllib.error
import urllib.request

ATTEMPTS = 60


def tenant_header(tenant: str | None) -> dict[str, str]:
    return {"X-Scope-OrgID": tenant} if tenant else {}


def post(url: str, tenant: str | None, body: bytes) -> None:
    """Retries what OTLP says may be retried."""
    headers = {"Content-Type": "application/x-protobuf", **tenant_header(tenant)}
    for attempts_left in reversed(range(ATTEMPTS)):
        try:
            with urllib.request.urlopen(urllib.request.Request(url, body, headers), timeout=120) as response:
                # A response has no other field than `partial_success`.
                if len(refusal := response.read()) > 2:
                    raise OSError(f"the server refused spans: {refusal.decode(errors='replace')}")
                return
        except urllib.error.HTTPError as error:
            if error.code not in (429, 502, 503, 504) or not attempts_left:
                raise
            time.sleep(float(error.headers.get("Retry-After", 1)))
