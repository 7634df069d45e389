"""A certificate authority for one test run."""

import subprocess
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class KeyPair:
    certificate: Path
    key: Path


class CertificateAuthority:
    def __init__(self, directory: Path) -> None:
        directory.mkdir(mode=0o700, parents=True)
        self._directory = directory
        self._root = self._create("ca", "/CN=test-ca", "-addext", "keyUsage=critical,keyCertSign")
        self.certificate = self._root.certificate

    def issue(self, name: str, *alternative_names: str, organization: str = "test") -> KeyPair:
        """A certificate for both servers and clients. Alternative names look like `DNS:clew` or `IP:127.0.0.1`."""
        options = ["-CA", str(self._root.certificate), "-CAkey", str(self._root.key)]
        options += ["-addext", "basicConstraints=CA:FALSE", "-addext", "extendedKeyUsage=serverAuth,clientAuth"]
        if alternative_names:
            options += ["-addext", f"subjectAltName={','.join(alternative_names)}"]
        return self._create(name, f"/O={organization}/CN={name}", *options)

    def _create(self, name: str, subject: str, *options: str) -> KeyPair:
        pair = KeyPair(self._directory / f"{name}.crt", self._directory / f"{name}.key")
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "7"]
            + ["-subj", subject, "-keyout", str(pair.key), "-out", str(pair.certificate), *options],
            check=True,
            capture_output=True,
        )
        return pair
