"""The two images that nodes need, as archives for `ctr images import`."""

import hashlib
import io
import json
import runpy
import subprocess
import tarfile
from collections.abc import Iterable
from pathlib import Path

from kube import REPOSITORY

PAUSE_IMAGE = "docker.io/library/pause:1"
_PAUSE_SOURCE = """
#include <signal.h>
#include <unistd.h>
static void quit(int signal) { _exit(0); }
int main(void) { signal(SIGTERM, quit); for (;;) pause(); }
"""


def build_images(directory: Path, programs: Iterable[Path]) -> list[Path]:
    """Clew's image is packed as by `make package`, from stripped copies of the programs."""
    directory.mkdir()
    for program in programs:
        subprocess.run(["strip", "-o", directory / program.name, program], check=True)
    packaging = runpy.run_path(str(REPOSITORY / "packaging/package.py"))
    packaging["image"](directory, directory, directory / "work", packaging["epoch"](directory))
    return [_build_pause_image(directory, packaging["ARCH"]), *directory.glob("clew-*-image-*.tar")]


def _build_pause_image(directory: Path, architecture: str) -> Path:
    """The container that holds the namespaces of a pod."""
    program = directory / "pause"
    subprocess.run(["cc", "-static", "-Os", "-x", "c", "-", "-o", program], input=_PAUSE_SOURCE, text=True, check=True)
    layer = _tar({"pause": program.read_bytes()})
    config = {
        "architecture": architecture,
        "os": "linux",
        "config": {"Entrypoint": ["/pause"], "User": "65535:65535"},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [PAUSE_IMAGE], "Layers": ["layer.tar"]}]
    files = {"layer.tar": layer, "config.json": json.dumps(config).encode()}
    archive = directory / "pause.tar"
    archive.write_bytes(_tar(files | {"manifest.json": json.dumps(manifest).encode()}))
    return archive


def _tar(files: dict[str, bytes]) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            archive.addfile(entry, io.BytesIO(content))
    return buffer.getvalue()
