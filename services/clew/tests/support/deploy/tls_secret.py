"""A TLS certificate, as the files of a Secret."""

import subprocess


def secret(folder, name, ip):
    """A certificate from an authority of its own, as cert-manager stores it."""
    def make(stem, *more):
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                        "-noenc", "-subj", f"/CN={name}-{stem}", "-keyout", f"{stem}.key", "-out", f"{stem}.crt",
                        *more], cwd=folder, check=True, capture_output=True)

    make("ca")
    make("tls", "-CA", "ca.crt", "-CAkey", "ca.key", "-addext", f"subjectAltName=IP:{ip}",
         "-addext", "basicConstraints=CA:FALSE")
    data = {key: (folder / key).read_text() for key in ("ca.crt", "tls.crt", "tls.key")}
    data["tls-combined.pem"] = data["tls.key"] + data["tls.crt"]
    return {"kind": "Secret", "metadata": {"name": name}, "stringData": data}
