"""JSON Web Tokens of an identity provider, which runs here."""

import base64
import hmac
import http.server
import json
import threading
import time

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa

from harness import http as ask


def encoded(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def number(value):
    return encoded(value.to_bytes((value.bit_length() + 7) // 8, "big"))


class Provider:
    """Publishes its key on loopback, and signs tokens with it."""

    def __init__(self):
        self.works, self.asked = True, []
        self.rotate("first")
        provider = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                provider.asked.append(self.path)
                documents = {"/keys": {"keys": [provider.published()]}, "/.well-known/openid-configuration": {
                    "issuer": provider.url, "jwks_uri": f"{provider.url}/keys"}}
                body = json.dumps(documents[self.path]).encode()
                self.send_response(200 if provider.works else 503)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def rotate(self, name):
        self.name, self.key = name, rsa.generate_private_key(public_exponent=65537, key_size=2048)

    def published(self):
        key = self.key.public_key().public_numbers()
        return {"kty": "RSA", "use": "sig", "kid": self.name, "n": number(key.n), "e": number(key.e)}

    def token(self, **claims):
        given = {"iss": self.url, "aud": "clew", "sub": "ada", "exp": int(time.time()) + 600, **claims}
        signed = ".".join(encoded(json.dumps(part).encode())
                          for part in ({"alg": "RS256", "kid": self.name}, given))
        return f"{signed}.{encoded(self.key.sign(signed.encode(), padding.PKCS1v15(), hashes.SHA256()))}"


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
