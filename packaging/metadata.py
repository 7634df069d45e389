"""Copies the version and the address of the project from Cargo.toml to the files that repeat them.

    python packaging/metadata.py          writes them
    python packaging/metadata.py --check  fails if they are not current
"""

import pathlib
import re
import sys
import tomllib

ROOT = pathlib.Path(__file__).resolve().parents[1]


def replacements(version: str, address: str) -> list[tuple[str, str, str]]:
    """Files, each with a pattern and the text that belongs there."""
    artifact = r"(?<=\bclew[-_:])\d+\.\d+\.\d+"
    runbooks = f"{address}/blob/main/docs/runbooks.md" if address else "docs/runbooks.md"
    links = f"home: {address}\nsources: [{address}]\n" if address else ""
    documentation = f"Documentation={address}\n" if address else ""
    return [
        ("docs/operations/install.md", artifact, version),
        ("docs/operations/kubernetes.md", artifact, version),
        ("docs/reference/openapi.yaml", r"^  version: .*", f"  version: {version}"),
        ("helm/clew/Chart.yaml", r"^version: .*", f"version: {version}"),
        ("helm/clew/Chart.yaml", r"^appVersion: .*", f'appVersion: "{version}"'),
        ("helm/clew/Chart.yaml", r"^(home: .*\nsources: .*\n)?keywords:", f"{links}keywords:"),
        ("helm/clew/values.yaml", r"runbookUrl: .*", f"runbookUrl: {runbooks}"),
        ("packaging/clew.service", r"^(Documentation=.*\n)?After=", f"{documentation}After="),
    ]


def main() -> None:
    package = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]
    for name, pattern, wanted in replacements(package["version"], package["repository"]):
        old = (ROOT / name).read_text()
        new, count = re.subn(pattern, wanted, old, flags=re.MULTILINE)
        if count == 0:
            raise SystemExit(f"{name} has nothing that matches {pattern}")
        if new != old:
            if "--check" in sys.argv:
                raise SystemExit(f"{name} does not follow Cargo.toml: run make generate")
            (ROOT / name).write_text(new)


if __name__ == "__main__":
    main()
