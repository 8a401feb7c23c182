"""Runs programs to their end, and turns their failures into messages."""
import os
import subprocess
from pathlib import Path

OUTPUT_CHARACTERS_MAX = 2000


class Failed(Exception):
    """A step went wrong. Trying again may help."""


class Missing(Exception):
    """This machine lacks something that the comparison needs."""


def call(*command: object, cwd: Path | None = None, env: dict[str, str] | None = None) -> str:
    """Returns the standard output. An exception, such as that of Ctrl-C, kills the program."""
    words = [str(word) for word in command]
    done = subprocess.run(words, cwd=cwd, env=os.environ | (env or {}), stdin=subprocess.DEVNULL, capture_output=True, check=False,
                          text=True, errors="replace")
    if done.returncode != 0:
        output = (done.stdout + done.stderr).strip()[-OUTPUT_CHARACTERS_MAX:]
        raise Failed(f"{Path(words[0]).name} ended with {done.returncode}: {output}")
    return done.stdout
