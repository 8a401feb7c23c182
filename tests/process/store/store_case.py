"""The base of tests that make requests to a store through store_driver. The first argument of the test program is BIN."""

import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "kafka")]
from kafka_case import BIN
from s3_mock import ACCESS_KEY, BUCKET, SECRET_KEY

STORE_SENTINEL = ".mortarmq-store"


def own_environment(home, **variables):
    """No credentials, endpoint or proxy of the user reaches the program."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "MORTARMQ_")) and not name.lower().endswith("_proxy")}
    return kept | {"HOME": str(home)} | {name: str(value) for name, value in variables.items()}


def credentials_text(access_key=ACCESS_KEY, secret_key=SECRET_KEY, token=None):
    return f"[default]\naws_access_key_id = {access_key}\naws_secret_access_key = {secret_key}\n" + (f"aws_session_token = {token}\n" if token else "")


def s3_settings(root, endpoint, prefix="mq"):
    (root / "credentials").write_text(credentials_text())
    return {"object_store": f"s3://{BUCKET}/{prefix}", "object_store_endpoint": endpoint, "object_store_credentials_file": str(root / "credentials")}


def directory_settings(path):
    (path / STORE_SENTINEL).mkdir(parents=True)
    return {"object_store": f"file://{path}"}


def put(name, data, **options):
    return {"op": "put", "name": name, "data": data, **options}


def get(name, offset=0, size=None, **options):
    return {"op": "get", "name": name, **({} if size is None else {"offset": offset, "size": size}), **options}


def remove(name, **options):
    return {"op": "remove", "name": name, **options}


def page(prefix="", after="", count=1000, **options):
    return {"op": "list", "name": prefix, "after": after, "count": count, **options}


class Driver:
    server_error_retries = 0

    def __init__(self, root, settings, environment, *options):
        self.files = Path(tempfile.mkdtemp(dir=root))
        self.process = subprocess.Popen([BIN / "store_driver", json.dumps(settings), *options], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        text=True, env=environment)

    def close(self):
        try:
            self.process.communicate(timeout=60)
        finally:
            self.process.kill()
        assert self.process.returncode == 0, f"store_driver ended with {self.process.returncode}"

    def attempt(self, *requests):
        """Makes the requests at once. A result has "error" and "detail", or else the "data" of a get or the fields of a page."""
        files, sent = [self.files / str(number) for number in range(len(requests))], []
        for request, file in zip(requests, files, strict=True):
            file.write_bytes(request.get("data", b""))
            sent.append(request | {"data": None, "file": str(file)})
        print(json.dumps(sent), file=self.process.stdin, flush=True)
        results = json.loads(self.process.stdout.readline())
        return [result | {"data": file.read_bytes()} if request["op"] == "get" and "error" not in result else result
                for request, result, file in zip(requests, results, files, strict=True)]

    def do(self, *requests):
        """All must succeed. Returns the first result."""
        results = self.attempt(*requests)
        for _ in range(self.server_error_retries):
            results = [self.attempt(request)[0] if "HTTP 500" in result.get("detail", "") else result
                       for request, result in zip(requests, results, strict=True)]
        assert not (errors := [result for result in results if "error" in result]), errors[:3]
        return results[0]

    def names(self, prefix="", after="", count=1000):
        names = []
        while True:
            listed = self.do(page(prefix, names[-1] if names else after, count))
            assert len(listed["objects"]) <= count and (listed["objects"] or not listed["has_more"]), listed
            names += [name for name, _ in listed["objects"]]
            if not listed["has_more"]:
                return names


class StoreCase(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def open(self, settings, *options, **variables):
        assert settings["object_store"].startswith("file://") or "object_store_endpoint" in settings
        self.store = Driver(self.root, settings, own_environment(self.root, **variables), *options)
        self.addCleanup(self.store.close)
        return self.store

    def assert_fails(self, request, code, *words):
        """Returns the error's detail."""
        [result] = self.store.attempt(request)
        self.assertEqual(result.get("error"), code, str(result)[:1000])
        for word in words:
            self.assertIn(word, result["detail"])
        for secret in (ACCESS_KEY, SECRET_KEY):
            self.assertNotIn(secret, result["detail"])
        return result["detail"]
