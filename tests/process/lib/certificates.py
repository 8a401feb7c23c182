"""Certificate authorities and certificates for tests, made with the openssl program."""

import copy
import subprocess
import time
from pathlib import Path

NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
AUTHORITY_EXTENSIONS = "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign\n"


def openssl(*arguments, given=None):
    return subprocess.run(["openssl", *map(str, arguments)], input=given, capture_output=True, check=True).stdout


def usage_extension(usage):
    return f"extendedKeyUsage={usage}\n" if usage else ""


class Authority:
    def __init__(self, directory, name="ca", names=None):
        """With names, its self-signed certificate can serve a node."""
        self.directory = Path(directory)
        self.name = name
        self.file = str(self.directory / f"{name}.pem")
        self.key = str(self.directory / f"{name}.key")
        openssl("req", "-x509", *NEW_KEY, "-keyout", self.key, "-out", self.file, "-subj", f"/CN={name}", "-days", 3650,
                "-addext", f"subjectAltName={names}" if names else "keyUsage=critical,keyCertSign")

    def issue(self, name, names="IP:127.0.0.1,DNS:localhost", days=30, usage=None, starts_in_days=0):
        """Returns the paths of the certificate and its key. With days=-1 it has expired."""
        return self.sign_new_key(name, f"subjectAltName={names}\n{usage_extension(usage)}", days, starts_in_days)

    def intermediate(self, name, days=365, usage=None):
        below = copy.copy(self)
        below.name = name
        below.file, below.key = self.sign_new_key(name, AUTHORITY_EXTENSIONS + usage_extension(usage), days, 0)
        return below

    def cross_sign(self, other, days):
        """Returns the path of a second certificate for the other authority."""
        request = openssl("req", "-new", "-key", other.key, "-subj", f"/CN={other.name}")
        return self.sign(f"{other.name}-by-{self.name}", request, AUTHORITY_EXTENSIONS, days, 0)

    def sign_new_key(self, name, extensions, days, starts_in_days):
        key = str(self.directory / f"{name}.key")
        return self.sign(name, openssl("req", *NEW_KEY, "-keyout", key, "-subj", f"/CN={name}"), extensions, days, starts_in_days), key

    def sign(self, name, request, extensions, days, starts_in_days):
        certificate, extensions_file, config, index = (self.directory / f"{name}.{suffix}" for suffix in ("pem", "ext", "cnf", "index"))
        extensions_file.write_text(extensions)
        common = ["-days", days, "-extfile", extensions_file, "-out", certificate]
        if starts_in_days == 0:
            openssl("x509", "-req", "-CA", self.file, "-CAkey", self.key, *common, given=request)
            return str(certificate)
        # In OpenSSL 3.0 only `ca` can set the start.
        index.write_text("")
        config.write_text(f"[ca]\ndefault_ca=own\n[own]\ndatabase={index}\nserial={index}.serial\n"
                          "policy=any\ndefault_md=sha256\n[any]\ncommonName=supplied\n")
        start = time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + starts_in_days * 86400))
        openssl("ca", "-batch", "-notext", "-config", config, "-cert", self.file, "-keyfile", self.key, "-rand_serial", "-outdir", self.directory,
                "-startdate", start, "-in", "/dev/stdin", *common, given=request)
        return str(certificate)
