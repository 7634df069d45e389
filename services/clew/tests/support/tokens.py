"""Creates and sends access tokens."""

from harness import run_checked


def new_token(file, name, *options):
    return run_checked("token", "new", name, *options, "--file", str(file)).stdout.strip()


def bearer(token):
    return {"Authorization": f"Bearer {token}"}
