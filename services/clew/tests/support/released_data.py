"""The data that earlier releases stored."""

import pathlib
import tarfile

RELEASES = pathlib.Path(__file__).resolve().parents[1] / "releases"


def unpack(release, folder, place):
    with tarfile.open(RELEASES / release / folder / "data.tar.xz") as archive:
        archive.extractall(place, filter="data")
