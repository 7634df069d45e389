"""Values of the chart that the documentation of the last release showed are still taken."""

import pathlib
import tarfile

import pytest
import yaml

from chart import CHART, helm

RELEASES = pathlib.Path(__file__).resolve().parents[2] / "releases"
VALUES = [(path.parent.name, number, values) for path in sorted(RELEASES.glob("*/values.yaml"))
          for number, values in enumerate(yaml.safe_load_all(path.read_text())) if values]


@pytest.mark.parametrize("release,number,values", VALUES, ids=[f"{r}-{n}" for r, n, _ in VALUES])
def test_values_of_a_release_are_taken(release, number, values):
    done = helm("template", "clew", str(CHART), values=values)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("path", sorted(RELEASES.glob("*/chart.tgz")), ids=lambda path: path.parent.name)
def test_all_defaults_of_a_release_are_taken_and_bring_a_new_image(path):
    """With the same tag and `IfNotPresent`, an upgrade would keep the old binary."""
    with tarfile.open(path) as archive:
        values, chart = (yaml.safe_load(archive.extractfile(f"clew/{name}.yaml")) for name in ("values", "Chart"))
    done = helm("template", "clew", str(CHART), values=values)
    assert done.returncode == 0, done.stderr
    assert f"clew:{chart['appVersion']}" not in done.stdout
