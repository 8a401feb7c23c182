"""The driver for kcat. README.md describes its interface."""

import subprocess
import sys


def produce(bootstrap, topic):
    values = []
    with subprocess.Popen(["kcat", "-b", bootstrap, "-P", "-t", topic, "-K", ":"], stdin=subprocess.PIPE, text=True, bufsize=1) as kcat:
        for line in sys.stdin:
            values.append(line.strip())
            kcat.stdin.write(f"{values[-1]}:{values[-1]}\n")
    if kcat.returncode == 0:
        for value in values:
            print("ack -1 -1", value)
    return kcat.returncode


def consume(bootstrap, topic, group):
    command = ["kcat", "-b", bootstrap, "-G", group, "-X", "auto.offset.reset=earliest", "-u", "-f", "record %p %o %s\n", topic]
    with subprocess.Popen(command) as kcat:
        sys.stdin.read()
        kcat.terminate()
    return kcat.returncode


if __name__ == "__main__":
    sys.exit({"produce": produce, "consume": consume}[sys.argv[1]](*sys.argv[2:]))
