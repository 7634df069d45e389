"""Runs `clew import`."""

import subprocess

from harness import BINARY, clean_env


def run_import(server, content, *options):
    """Imports from standard input; the exit code, output and error output."""
    done = subprocess.run([BINARY, "import", "--url", server.url, *options], input=content, env=clean_env(),
                          capture_output=True, timeout=120, check=False)
    return done.returncode, done.stdout.decode(), done.stderr.decode()
