"""A reverse proxy in front of a receiver, which records requests and can answer them itself."""

import http.server
import json
import threading
import time

from harness import http as call


class Proxy:
    """Answers POST with the next of `script`, each (status, headers, body), and then forwards to `backend`.

    /login is a login page, which accepts any method.
    """

    def __init__(self, backend, script=()):
        self.script = list(script)
        # (monotonic time, headers, body) of each POST outside of /login.
        self.requests = []
        proxy = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                if self.path.startswith("/login"):
                    return self.respond(200, {}, b"Please sign in")
                proxy.requests.append((time.monotonic(), self.headers, body))
                if proxy.script:
                    return self.respond(*proxy.script.pop(0))
                answer = call("POST", backend + self.path, body, dict(self.headers))
                return self.respond(answer.status, {}, answer.body)

            do_GET = do_POST

            def respond(self, status, headers, body):
                self.send_response(status)
                for name, value in {**headers, "Content-Length": str(len(body))}.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}"

    def __enter__(self):
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.server.shutdown()
        self.server.server_close()

    def bodies(self):
        return [json.loads(body) for _, _, body in self.requests]
