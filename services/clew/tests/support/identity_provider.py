"""An identity provider that issues JSON Web Tokens."""

import base64
import http.server
import json
import threading
import time

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa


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
