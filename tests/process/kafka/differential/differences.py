"""Finds the differences between two transcripts, and matches them with the accepted ones."""
import fnmatch
from typing import NamedTuple

ABSENT, PRESENT = "absent", "present"


class Difference(NamedTuple):
    step: str
    path: str
    kafka: object
    mortarmq: object

    def __str__(self):
        return f"{self.step} | {self.path} | Kafka: {self.kafka!r} | MortarMQ: {self.mortarmq!r}"

    def covers(self, found):
        """An accepted difference has shell patterns as its step and path. Its values are exact, or Kafka's is a range."""
        theirs = self.kafka if isinstance(self.kafka, range) else [self.kafka]
        return (self.mortarmq == found.mortarmq and fnmatch.fnmatchcase(found.step, self.step)
                and fnmatch.fnmatchcase(found.path, self.path) and found.kafka in theirs)


def compare(kafka, mortarmq):
    return [found for step in kafka | mortarmq for found in walk(step, [], kafka.get(step, ABSENT), mortarmq.get(step, ABSENT))]


def walk(step, path, theirs, ours):
    if theirs == ours:
        return
    if not isinstance(theirs, dict) or not isinstance(ours, dict):
        yield Difference(step, "/".join(path), summary(theirs), summary(ours))
    elif theirs.get("error") != ours.get("error"):
        # The fields next to it follow from the error.
        yield Difference(step, "/".join([*path, "error"]), theirs.get("error"), ours.get("error"))
    else:
        for name in theirs | ours:
            yield from walk(step, [*path, name], theirs.get(name, ABSENT), ours.get(name, ABSENT))


def summary(value):
    """A structure that has no counterpart is shown as its errors, if it has error codes."""
    if not isinstance(value, dict):
        return value
    errors = set(errors_in(value))
    return " ".join(sorted(errors - {"NONE"} or errors)) or PRESENT


def errors_in(value):
    for name, each in value.items():
        if name == "error":
            yield str(each)
        elif isinstance(each, dict):
            yield from errors_in(each)
