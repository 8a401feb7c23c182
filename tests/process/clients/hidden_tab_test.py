#!/usr/bin/env python3
"""A consumer in a hidden tab of Chromium keeps its message while the page's repeating timers run once a minute.

usage: hidden_tab_test.py BIN_DIRECTORY
"""

import functools
import http.server
import itertools
import json
import pathlib
import subprocess
import sys
import tempfile
import threading
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "scenarios"))
from world import World

CLIENT = pathlib.Path(__file__).resolve().parents[3] / "tools/js/mortarmq.js"
FLAGS = ["--headless", "--no-sandbox", "--disable-gpu", "--no-first-run", "--disable-background-networking", "--disable-component-update",
         "--disable-sync", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND , EXCLUDE 127.0.0.1", "--remote-debugging-pipe",
         "--enable-features=IntensiveWakeUpThrottling:grace_period_seconds/1"]  # instead of five minutes
PAGE = """<script type="module">
import { connect } from "./mortarmq.js";
let tickedAt = performance.now();
const throttled = new Promise((resolve) => setInterval(() => {
  if (performance.now() - tickedAt > 30000) resolve();
  tickedAt = performance.now();
}, 500));
window.result = (async () => {
  const client = await connect({ addresses: "ws://%s", connectTimeoutMs: 90000 });
  for await (const message of client.consume("t", "g", { credit: 1 })) {
    await throttled;
    return [document.visibilityState, message.attempt, await message.ack()];
  }
})();
</script>"""


class HiddenTab(unittest.TestCase):
    def call(self, method, session=None, **parameters):
        number = next(self.ids)
        command = {"id": number, "method": method, "params": parameters} | ({"sessionId": session} if session else {})
        self.browser.stdin.write(json.dumps(command).encode() + b"\0")
        self.browser.stdin.flush()
        while True:
            response = json.loads(b"".join(itertools.takewhile(b"\0".__ne__, iter(lambda: self.browser.stdout.read(1), b""))))
            if response.get("id") == number:
                return response["result"]

    def test_a_held_message_counts_no_failure(self):
        world = self.enterContext(World(sys.argv[1], None))
        world.start(delivery_lease_ms=10_000, delivery_max_attempts=1)
        world.fill("a")
        work = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        (work / "page.html").write_text(PAGE % world.nodes[0].websocket)
        (work / "mortarmq.js").symlink_to(CLIENT)
        command = ["sh", "-c", 'exec chromium "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1', "sh", *FLAGS, f"--user-data-dir={work}/profile", "about:blank"]
        self.browser, self.ids = self.enterContext(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)), itertools.count(1)
        self.addCleanup(self.browser.terminate)
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(http.server.SimpleHTTPRequestHandler, directory=work)))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        page = self.call("Target.createTarget", url=f"http://127.0.0.1:{server.server_port}/page.html")["targetId"]
        world.expect_group(in_flight=1)
        self.call("Target.activateTarget", targetId=self.call("Target.createTarget", url="about:blank")["targetId"])
        session = self.call("Target.attachToTarget", targetId=page, flatten=True)["sessionId"]
        result = self.call("Runtime.evaluate", session, expression="result", awaitPromise=True, returnByValue=True)
        self.assertEqual(result["result"].get("value"), ["hidden", 1, True], result)
        world.expect_group(acknowledged=1)
        self.assertEqual((world.group()["dropped"], world.group()["dead_letters"]), (0, 0))


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
