"""The Python driver with green threads. usage: green_driver.py gevent|eventlet"""

import importlib
import sys

if sys.argv[1] == "gevent":
    importlib.import_module("gevent.monkey").patch_all()
    commands = importlib.import_module("gevent.fileobject").FileObject(sys.stdin.fileno(), "rb", close=False)
else:
    importlib.import_module("eventlet").monkey_patch()
    commands = importlib.import_module("eventlet.greenio").GreenPipe(sys.stdin.fileno(), "rb")

importlib.import_module("python_driver").main(iter(commands.readline, b""))
