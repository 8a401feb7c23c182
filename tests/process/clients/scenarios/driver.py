"""Controls one driver process. README.md describes the commands and events."""

import itertools
import json
import pathlib
import re
import subprocess
import tempfile
import threading

WAIT_SECONDS = 90  # only a failing scenario waits this long


class Driver:
    def __init__(self, command):
        self.log = tempfile.TemporaryFile("w+")  # noqa: SIM115 (closed by stop)
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.log, text=True)
        self.ids = itertools.count(1)
        self.lines, self.has_ended = [], False
        self.changed = threading.Condition()
        self.reader = threading.Thread(target=self._read, daemon=True)
        self.reader.start()

    def send(self, op, **fields):
        """Returns the id to pass to response()."""
        number = next(self.ids)
        print(json.dumps({"id": number, "op": op, **fields}), file=self.process.stdin, flush=True)
        return number

    def response(self, number):
        return self.wait(lambda: [line for line in self.lines if line.get("id") == number], f"response {number}")[0]

    def call(self, op, **fields):
        response = self.response(self.send(op, **fields))
        assert not response.get("error"), f"{op} failed: {response['error']}"
        return response.get("result")

    def refusal(self, op, **fields):
        """The error of a command that must fail."""
        response = self.response(self.send(op, **fields))
        assert response.get("error"), f"{op} did not fail: {response}"
        return response["error"]

    def read(self, origin, value=0, topic="t", **fields):
        """Reads to the end without a group, and returns the message events. No other reader or consumer may be running."""
        messages, ends = len(self.events("message")), len(self.events("ended"))
        self.call("read", topic=topic, origin=origin, value=value, follow=False, **fields)
        assert not (error := self.expect("ended", ends + 1)[ends]["error"]), error
        return self.events("message")[messages:]

    def events(self, *kinds):
        return [line for line in self.lines if line.get("event") in kinds]

    def expect(self, kind, count=1):
        """Waits for at least `count` events of this kind, and returns all of them."""
        self.wait(lambda: len(self.events(kind)) >= count, f"{count} {kind} events")
        return self.events(kind)

    def results(self, count):
        """Waits for the outcomes of `count` publishes."""
        self.wait(lambda: len(self.events("published", "failed")) >= count, f"the outcomes of {count} publishes")
        return self.events("published", "failed")

    def publish(self, value, **fields):
        """Publishes one value to the topic t and returns the outcome. No other publish may be pending."""
        count = len(self.events("published", "failed"))
        self.call("publish", topic="t", values=[value], **fields)
        return self.results(count + 1)[count]

    def received(self):
        return [event["value"] for event in self.events("message")]

    def expect_value(self, value):
        self.wait(lambda: value in self.received(), f"the message {value!r}")

    def wait(self, condition, what):
        with self.changed:
            self.changed.wait_for(lambda: condition() or self.has_ended, WAIT_SECONDS)
            result = condition()
        assert result, f"{'the driver exited' if self.has_ended else 'timed out'} while waiting for {what}"
        return result

    def peak_memory(self):
        return 1024 * int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{self.process.pid}/status").read_text())[1])

    def finish(self):
        """Ends the driver's input, after which nothing may keep it alive."""
        self.process.stdin.close()
        assert self.process.wait(WAIT_SECONDS) == 0, f"the driver exited with {self.process.returncode}"
        self.reader.join()

    def report(self):
        self.log.seek(0)
        return "\n".join([*(json.dumps(line)[:300] for line in self.lines[-8:]), self.log.read()[-2000:]])

    def stop(self):
        self.process.kill()
        self.process.wait()
        self.reader.join()
        for file in (self.process.stdin, self.process.stdout, self.log):
            file.close()

    def _read(self):
        try:
            for line in self.process.stdout:
                with self.changed:
                    self.lines.append(json.loads(line))
                    self.changed.notify_all()
        finally:
            with self.changed:
                self.has_ended = True
                self.changed.notify_all()
