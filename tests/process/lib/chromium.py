"""One tab of a headless Chromium, driven through its developer tools protocol."""

import base64
import itertools
import json
import pathlib
import subprocess
import tempfile
import time

FLAGS = ["--headless", "--no-sandbox", "--disable-gpu", "--no-first-run", "--disable-background-networking", "--disable-component-update",
         "--disable-sync", "--no-proxy-server", "--remote-debugging-pipe",
         "--host-resolver-rules=MAP *.example 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]


class Chromium:
    def __init__(self):
        self.directory = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
        command = ["sh", "-c", 'exec chromium "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1', "sh", *FLAGS, f"--user-data-dir={self.directory.name}", "about:blank"]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.ids, self.received, self.session, self.target = itertools.count(1), b"", None, None

    def close(self):
        with self.process:
            self.process.terminate()
        self.directory.cleanup()

    def call(self, method, **parameters):
        number = next(self.ids)
        command = {"id": number, "method": method, "params": parameters} | ({"sessionId": self.session} if self.session else {})
        self.process.stdin.write(json.dumps(command).encode() + b"\0")
        self.process.stdin.flush()
        while True:
            while b"\0" not in self.received:
                chunk = self.process.stdout.read1()
                assert chunk, "Chromium has ended"
                self.received += chunk
            text, self.received = self.received.split(b"\0", 1)
            if (response := json.loads(text)).get("id") == number:
                assert "result" in response, response
                return response["result"]

    def open(self, url, script=""):
        """Replaces the tab. The script runs before the page's own."""
        self.session = None
        previous, self.target = self.target, self.call("Target.createTarget", url="about:blank")["targetId"]
        if previous:
            self.call("Target.closeTarget", targetId=previous)
        self.session = self.call("Target.attachToTarget", targetId=self.target, flatten=True)["sessionId"]
        self.call("Page.enable")
        self.call("Page.addScriptToEvaluateOnNewDocument", source=script)
        self.resize(1200)
        self.call("Page.navigate", url=url)

    def resize(self, width, height=800):
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)

    def evaluate(self, expression):
        result = self.call("Runtime.evaluate", expression=expression, awaitPromise=True, returnByValue=True, userGesture=True)
        assert "exceptionDetails" not in result, (expression, result["result"].get("description"))
        return result["result"].get("value")

    def wait(self, expression):
        deadline = time.monotonic() + 120
        while not (value := self.evaluate(expression)):
            assert time.monotonic() < deadline, f"timed out waiting for {expression}; the page says: {self.evaluate('document.body.innerText')[:3000]}"
            time.sleep(0.1)
        return value

    def texts(self, selector):
        return self.evaluate(f"[...document.querySelectorAll({json.dumps(selector)})].map((each) => each.textContent)")

    def says(self, selector, text):
        self.wait(f"[...document.querySelectorAll({json.dumps(selector)})].some((each) => each.innerText.includes({json.dumps(text)}))")

    def click(self, selector, label):
        found = f"[...document.querySelectorAll({json.dumps(selector)})].find((each) => (each.value || each.textContent) === {json.dumps(label)} && each.checkVisibility())"
        self.wait(f"((each) => each && (each.click(), true))({found})")

    def fill(self, scope, **values):
        for name, value in values.items():
            self.wait(f"""((control) => {{
                if (!control) return false;
                control[control.type === "checkbox" ? "checked" : "value"] = {json.dumps(value)};
                for (const type of ["input", "change"]) control.dispatchEvent(new Event(type));
                return true;
            }})(document.querySelector({json.dumps(f"{scope} [name={name}]")}))""")

    def screenshot(self, path):
        pathlib.Path(path).write_bytes(base64.b64decode(self.call("Page.captureScreenshot")["data"]))
