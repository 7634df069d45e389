"""Creates and sends access tokens."""

from harness import run_clew


def new_token(file, name, *options):
    done = run_clew("token", "new", name, *options, "--file", str(file))
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def bearer(token):
    return {"Authorization": f"Bearer {token}"}
