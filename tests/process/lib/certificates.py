"""Certificate authorities and certificates for tests, made with the openssl program."""

import subprocess
from pathlib import Path

NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]


def openssl(*arguments, given=None):
    return subprocess.run(["openssl", *map(str, arguments)], input=given, capture_output=True, check=True).stdout


class Authority:
    def __init__(self, directory, name="ca"):
        self.directory = Path(directory)
        self.file = str(self.directory / f"{name}.pem")
        self.key = str(self.directory / f"{name}.key")
        openssl("req", "-x509", *NEW_KEY, "-keyout", self.key, "-out", self.file, "-subj", f"/CN={name}", "-days", 3650,
                "-addext", "keyUsage=critical,keyCertSign")

    def issue(self, name, names="IP:127.0.0.1,DNS:localhost", days=30):
        """Returns the paths of the certificate and its key. With days=-1 it has expired."""
        certificate, key, extensions = (self.directory / f"{name}.{suffix}" for suffix in ("pem", "key", "ext"))
        extensions.write_text(f"subjectAltName={names}\n")
        request = openssl("req", *NEW_KEY, "-keyout", key, "-subj", f"/CN={name}")
        openssl("x509", "-req", "-CA", self.file, "-CAkey", self.key, "-days", days, "-extfile", extensions, "-out", certificate, given=request)
        return str(certificate), str(key)
