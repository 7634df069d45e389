"""JSON Web Tokens of an identity provider, which runs here."""

import hmac
import json
import time

import pytest

from harness import http as ask
from identity_provider import Provider, encoded


@pytest.fixture
def provider():
    provider = Provider()
    yield provider
    provider.server.shutdown()


def status(server, token, path="/api/search"):
    return server.get(path, headers={"Authorization": f"Bearer {token}"}).status


def becomes(expected, server, token):
    until = time.monotonic() + 60
    while status(server, token) != expected:
        assert time.monotonic() < until, f"never {expected}"
        time.sleep(0.5)


def test_people_who_signed_in_may_read(clew, provider):
    server = clew(f"access.jwt.issuer={provider.url}", "access.jwt.audience=clew",
                  f"access.jwt.keys={provider.url}/keys", "access.jwt.rights=read")
    assert status(server, provider.token()) == 200
    assert status(server, provider.token(), "/metrics") == 403
    assert status(server, provider.token(clew_rights=["operate"]), "/metrics") == 200
    assert status(server, provider.token(aud="other")) == 401
    assert status(server, provider.token(exp=int(time.time()) - 120)) == 401
    # The public key as a shared secret.
    signed = ".".join(encoded(json.dumps(part).encode()) for part in (
        {"alg": "HS256", "kid": "first"}, {"iss": provider.url, "aud": "clew", "exp": int(time.time()) + 600}))
    public = provider.published()["n"].encode()
    assert status(server, f"{signed}.{encoded(hmac.digest(public, signed.encode(), 'sha256'))}") == 401
    assert server.get("/api/search").status == 401
    old = provider.token()
    provider.rotate("second")
    becomes(200, server, provider.token())
    assert status(server, old) == 401
    assert set(provider.asked) == {"/keys"}


def test_a_provider_that_fails_stops_nobody_else(clew, provider):
    provider.works = False
    server = clew(f"access.jwt.issuer={provider.url}", "access.jwt.audience=clew",
                  f"access.jwt.keys={provider.url}/keys", "access.jwt.rights=read,write")
    token = provider.token()
    # Not 401: the token may be good, so clients try again.
    assert status(server, token) == 503
    assert server.get("/ready").status == 200 and server.get("/api/search").status == 401
    spans = ask("POST", server.otlp_http, b"{}", {
        "Content-Type": "application/json", "Authorization": f"Bearer {token}"})
    assert spans.status == 503 and 1 <= int(spans.headers["Retry-After"]) <= 10
    provider.works = True
    becomes(200, server, token)
