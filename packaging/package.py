"""Packs built programs: a Debian package, a tarball, and an image with its file system.

    python3 packaging/package.py PROGRAMS OUT

PROGRAMS is the directory with `clew` and `clew-loadtest`. The same programs give the same bytes if
SOURCE_DATE_EPOCH is set. Nothing here needs root or a container engine.
"""

import datetime
import gzip
import hashlib
import io
import json
import os
import pathlib
import platform
import shutil
import subprocess
import sys
import tarfile
import tempfile
import tomllib

ROOT = pathlib.Path(__file__).resolve().parents[1]
WORKSPACE = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]
VERSION: str = WORKSPACE["version"]
HOME: str = WORKSPACE["repository"]
HOMEPAGE = f"Homepage: {HOME}\n" if HOME else ""
ARCH = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
# Tests pack large, unoptimised programs, and choose a quick level.
GZIP_LEVEL = int(os.environ.get("GZIP_LEVEL", "9"))
PROGRAMS = ("clew", "clew-loadtest")

# The user of the image, as in deploy/image/rootfs.
USER = 65532

# What the last stage of the Dockerfile sets, too.
IMAGE = {
    "User": f"{USER}:{USER}",
    "Env": ["SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt", "CLEW_LISTEN_HOST=0.0.0.0"],
    "WorkingDir": "/var/lib/clew",
    "ExposedPorts": {f"{port}/tcp": {} for port in (3200, 4317, 4318, 9095)},
    "Healthcheck": {"Test": ["CMD", "/usr/bin/clew", "health"], "Interval": 10_000_000_000,
                    "Timeout": 6_000_000_000, "StartPeriod": 60_000_000_000},
    "Entrypoint": ["/usr/bin/clew"],
    "Cmd": ["serve", "--data-dir=/var/lib/clew"],
    "Labels": {
        "org.opencontainers.image.title": "Clew",
        "org.opencontainers.image.description": "A horizontally scaled trace store and query cluster",
        "org.opencontainers.image.licenses": WORKSPACE["license"],
    },
}

CONTROL = f"""Package: clew
Version: {VERSION}
Architecture: {ARCH}
Maintainer: The Clew authors
Depends: ca-certificates
Section: database
Priority: optional
{HOMEPAGE}Description: trace store and query cluster
 Clew stores OpenTelemetry traces and answers queries as Grafana sends them to
 Tempo. It runs as one process or as a cluster, on local disk or on a bucket.
"""

COPYRIGHT = f"""Source: {HOME or "Clew"}

Clew is licensed under the Apache License, Version 2.0; see the file LICENSE. Its programs contain
libraries under the licences that deny.toml in the source lists, and the GNU C Library under the GNU
Lesser General Public License, Version 2.1. The source contains all that is needed to link them again.
"""


def epoch(programs: pathlib.Path) -> int:
    """The time that all files get."""
    return int(os.environ.get("SOURCE_DATE_EPOCH") or (programs / "clew").stat().st_mtime)


def install(source: pathlib.Path, target: pathlib.Path, mode: int = 0o644) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(source, target)
    target.chmod(mode)


def tar(folder: pathlib.Path, top: str, time: int, owners: dict[str, int]) -> bytes:
    """What is in a folder, below `top`; everything belongs to root except for `owners`."""
    def plain(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.uid = entry.gid = owners.get(entry.name, 0)
        entry.uname = entry.gname = ""
        entry.mtime = time
        return entry

    made = io.BytesIO()
    with tarfile.open(fileobj=made, mode="w", format=tarfile.PAX_FORMAT) as archive:
        for path in sorted(folder.rglob("*")):
            name = str(pathlib.PurePosixPath(top) / path.relative_to(folder))
            archive.add(path, arcname=name, recursive=False, filter=plain)
    return made.getvalue()


def tarball(programs: pathlib.Path, out: pathlib.Path, work: pathlib.Path, time: int) -> None:
    name = f"clew-{VERSION}"
    for program in PROGRAMS:
        install(programs / program, work / program, 0o755)
    for file in (ROOT / "LICENSE", ROOT / "packaging/clew.service", ROOT / "packaging/clew.yaml"):
        install(file, work / file.name)
    (work / "COPYRIGHT").write_text(COPYRIGHT)
    packed = gzip.compress(tar(work, name, time, {}), GZIP_LEVEL, mtime=time)
    (out / f"{name}-linux-{ARCH}.tar.gz").write_bytes(packed)


def debian(programs: pathlib.Path, out: pathlib.Path, work: pathlib.Path, time: int) -> None:
    for program in PROGRAMS:
        install(programs / program, work / "usr/bin" / program, 0o755)
    install(ROOT / "packaging/clew.service", work / "usr/lib/systemd/system/clew.service")
    install(ROOT / "packaging/clew.yaml", work / "etc/clew/clew.yaml")
    install(ROOT / "LICENSE", work / "usr/share/doc/clew/LICENSE")
    (work / "usr/share/doc/clew/copyright").write_text(COPYRIGHT)
    control = work / "DEBIAN"
    control.mkdir()
    size = sum(path.stat().st_size for path in work.rglob("*") if path.is_file())
    (control / "control").write_text(f"{CONTROL}Installed-Size: {size // 1024}\n")
    (control / "conffiles").write_text("/etc/clew/clew.yaml\n")
    for path in (work, *work.rglob("*")):
        if path.is_dir():
            path.chmod(0o755)
    subprocess.run(["dpkg-deb", "--root-owner-group", "-Zgzip", f"-z{GZIP_LEVEL}", "--build", work,
                    out / f"clew_{VERSION}_{ARCH}.deb"],
                   check=True, stdout=subprocess.DEVNULL, env={**os.environ, "SOURCE_DATE_EPOCH": str(time)})


def image(programs: pathlib.Path, out: pathlib.Path, work: pathlib.Path, time: int) -> None:
    """The file system, and an image of it that `docker load`, `podman load` and `kind load` take: it is
    an OCI layout with the manifest of `docker save` beside it."""
    subprocess.run([ROOT / "deploy/image/rootfs", work / "rootfs", *(programs / each for each in PROGRAMS)],
                   check=True)
    layer = tar(work / "rootfs", "", time, {"var/lib/clew": USER})
    (out / f"clew-{VERSION}-rootfs-{ARCH}.tar").write_bytes(layer)

    layout = work / "layout"
    blobs = layout / "blobs/sha256"
    blobs.mkdir(parents=True)

    def blob(content: bytes, kind: str) -> dict[str, object]:
        digest = hashlib.sha256(content).hexdigest()
        (blobs / digest).write_bytes(content)
        return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": f"sha256:{digest}",
                "size": len(content)}

    def text(value: object) -> bytes:
        return json.dumps(value, indent=1).encode()

    created = datetime.datetime.fromtimestamp(time, datetime.UTC).isoformat()
    packed = blob(layer, "layer.v1.tar")
    config = blob(text({"architecture": ARCH, "os": "linux", "config": IMAGE, "created": created,
                        "rootfs": {"type": "layers", "diff_ids": [packed["digest"]]}}), "config.v1+json")
    manifest = blob(text({"schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json",
                          "config": config, "layers": [packed]}), "manifest.v1+json")
    name = f"clew:{VERSION}"
    manifest["annotations"] = {"io.containerd.image.name": f"docker.io/library/{name}",
                               "org.opencontainers.image.ref.name": VERSION}

    def place(entry: dict[str, object]) -> str:
        return "blobs/" + str(entry["digest"]).replace(":", "/")

    (layout / "oci-layout").write_bytes(text({"imageLayoutVersion": "1.0.0"}))
    (layout / "index.json").write_bytes(text({"schemaVersion": 2, "manifests": [manifest]}))
    (layout / "manifest.json").write_bytes(text([
        {"Config": place(config), "RepoTags": [name], "Layers": [place(packed)]}]))
    (out / f"clew-{VERSION}-image-{ARCH}.tar").write_bytes(tar(layout, "", time, {}))


def main() -> None:
    programs, out = (pathlib.Path(each).resolve() for each in sys.argv[1:])
    os.umask(0o022)
    out.mkdir(parents=True, exist_ok=True)
    time = epoch(programs)
    for pack in (tarball, debian, image):
        with tempfile.TemporaryDirectory() as work:
            pack(programs, out, pathlib.Path(work), time)
    for path in sorted(out.glob(f"clew[-_]{VERSION}*")):
        print(f"{path}  {path.stat().st_size >> 20} MiB")


if __name__ == "__main__":
    main()
