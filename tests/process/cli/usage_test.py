#!/usr/bin/env python3
"""The command line as people use it: addresses, saved files, reading without a group, seeking, terminals."""

import argparse
import concurrent.futures
import contextlib
import csv
import hashlib
import io
import json
import os
import pathlib
import pty
import random
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / "tests/process/lib"), str(ROOT / "tools/python/src")]
import mortarmq
from local_broker import LocalBroker

VALUE_BYTES_MAX = 16 * 1024 * 1024 - 1024
BOM = b"\xef\xbb\xbf"


def expect(seen: object, wanted: object) -> None:
    assert seen == wanted, f"{seen!r:.2000}, expected {wanted!r:.2000}"


class Cli:
    """Runs mortarmq with only the client address of a broker, given in the environment."""

    def __init__(self, broker: LocalBroker) -> None:
        self.broker = broker
        self.program = broker.programs / "mortarmq"
        self.env = {"MORTARMQ_ADDR": broker.address, "TZ": "UTC0", "NO_COLOR": "1"}
        self.stderr = ""

    def __call__(self, command: str, *more: object, code: int = 0, says: str = "", stdin: bytes = b"", **env: str) -> bytes:
        words = [self.program, *command.split(), *(word if isinstance(word, bytes) else str(word) for word in more)]
        done = subprocess.run(words, input=stdin, env=self.env | env, capture_output=True, timeout=120, check=False)
        self.stderr = stderr = done.stderr.decode()
        assert done.returncode == code and says in stderr, f"{command} {more}: exit {done.returncode}: {stderr}"
        return done.stdout

    def rows(self, command: str, *more: object, **options: Any) -> list[list[str]]:
        return [line.split("\t") for line in self(command, *more, **options).decode().splitlines()]

    def objects(self, command: str) -> list[Any]:
        return [json.loads(line) for line in self(command, "--json").splitlines()]

    def file(self, content: bytes) -> pathlib.Path:
        path = self.broker.root / hashlib.sha256(content).hexdigest()
        path.write_bytes(content)
        return path

    def on_terminal(self, command: str, code: int = 0) -> list[str]:
        ours, theirs = pty.openpty()
        words = [self.program, *command.split()]
        with subprocess.Popen(words, env=self.env, stdout=theirs, stderr=theirs if code else subprocess.DEVNULL) as process:
            os.close(theirs)
            shown = b""
            with contextlib.suppress(OSError):  # EIO marks the end
                while chunk := os.read(ours, 65536):
                    shown += chunk
        os.close(ours)
        expect(process.returncode, code)
        return shown.decode().split("\r\n")[:-1]

    @contextlib.contextmanager
    def running(self, command: str) -> Iterator[subprocess.Popen[bytes]]:
        with subprocess.Popen([self.program, *command.split()], env=self.env, stdout=subprocess.PIPE) as process:
            try:
                yield process
            finally:
                process.terminate()


def numbers(first: int, last: int) -> bytes:
    return "".join(f"{n}\n" for n in range(first, last + 1)).encode()


def has_own_network() -> bool:
    """Otherwise the default ports may be somebody's broker."""
    with contextlib.suppress(OSError):
        return os.readlink("/proc/self/ns/net") != os.readlink(f"/proc/{os.getppid()}/ns/net")
    return False


def wait_for_letters(mq: Cli, group: str, count: int) -> None:
    deadline = time.monotonic() + 60
    while mq.broker.get(f"/stats?group={group}")["groups"][0]["dead_letters"] != count:
        assert time.monotonic() < deadline, "the dead letters were not written"
        time.sleep(0.02)


def addresses(mq: Cli) -> None:
    mq.broker.start()
    with contextlib.closing(LocalBroker(mq.broker.programs)) as other:
        other.start()
        mq("topics create x -p 1")
        mq("topics create x -p 2 --addr", other.address)
        mq("groups seek g --topic x --to earliest --yes")
        destructive = ["topics delete x -y", "topics purge x -y", "topics alter x --max-age 1s", "groups delete g -y"]
        for command in [*destructive, "groups seek g --to latest -y", "dlq replay x", "cluster upgrade"]:
            mq(command, "--admin", other.admin, code=2, says="nothing was changed: --admin names " + other.admin)
        expect(mq.rows("topics list --admin", other.admin), [["x", "2", "active", "1"]])
        expect(mq.rows("topics list"), [["x", "1", "active", "-"]])
        expect(mq.rows("groups list"), [["g", "x", "0", "empty"]])
        expect(mq.rows("groups list --wide", says="only the admin port reports them; give --admin")[0][4:6], ["-", "-"])
        expect(mq.rows("groups list --wide --admin", mq.broker.admin)[0][4:6], ["0", "0"])
        expect(mq.stderr, "")
        expect(mq.rows("top --once --interval 100ms"), [["x", "g", "0.0", "0.0", "0", "empty"]])
        mq("topics delete x --yes --addr", other.address, says=f"cluster: {other.address}\ndeletes x with all its messages")
        expect(mq("topics list --addr", other.address), b"")
        other.stop()
        expect(mq.rows("topics list --admin", f"{other.admin},{mq.broker.admin}"), [["x", "1", "active", "1"]])
        expect(mq.rows("topics list --addr", f"{other.address},{mq.broker.address}"), [["x", "1", "active", "-"]])
    port = mq.broker.address.split(":")[1]
    for address in [f"localhost:{port}", f":{port}", port, f"tcp://{mq.broker.address}/"]:
        expect(mq.rows("topics list --addr", address)[0][0], "x")
    for address in [f"http://{mq.broker.admin}", f"HTTP://{mq.broker.admin}/#topics"]:
        expect(mq.rows("leader get --admin", address), [["0", "1", "0"]])
    mq("leader get --admin", f"https://{mq.broker.admin}", code=2, says="https:// is not supported")
    if has_own_network():
        default_ports(mq)


def default_ports(mq: Cli) -> None:
    with contextlib.closing(LocalBroker(mq.broker.programs)) as default:
        default.address, default.admin = "127.0.0.1:7188", "127.0.0.1:7190"
        default.start()
        mq("topics create x -p 3 --addr localhost")
        expect(mq.rows("leader get --addr localhost"), [["0", "1", "0"]])
        mq("topics delete x --yes --admin", mq.broker.admin, code=2, says="give --addr", MORTARMQ_ADDR="")
        mq("topics delete x --yes", code=2, says="MORTARMQ_ADMIN", MORTARMQ_ADDR="", MORTARMQ_ADMIN=mq.broker.admin)
        mq("topics create x --admin", mq.broker.admin, says="may be another cluster", MORTARMQ_ADDR="")
        mq("topics delete x --yes --admin localhost", says="cluster: 127.0.0.1:7188", MORTARMQ_ADDR="")


def typed_words(mq: Cli) -> None:
    mq.broker.start()
    mq("topics create a --partitions 010")
    mq("topic create ls -p 08 --connect-timeout 1m")
    mq("topics create help -p 3")
    for command in ["topics list", "topic ls", "ls", "--connect-timeout 1m30s topics ls"]:
        expect([row[:2] for row in mq.rows(command)], [["a", "10"], ["ls", "8"], ["help", "3"]])
    expect(mq("help"), mq("--help"))
    for command in ["help topics create", "topics help create", "help topic add"]:
        expect(mq(command), mq("topics create --help"))
    mq("produce a --timeout 5m", stdin=numbers(1, 12))
    expect(len(mq.rows("consume a --count 010")), 10)
    expect(mq("consume a --group g --from LATEST --timeout 3s"), b"")
    expect(mq.stderr, "")
    mq("produce a", stdin=b"new\n")
    expect(mq("consume a -g g --from earliest -n 1", says="--from has no effect: the group g exists"), b"new\n")
    mq("consume a --group g --from 2h", code=2, says="groups seek")
    mq("consume a --reject", code=2, says="requires --group")
    mq("consume a --timeout 5x", code=2, says="not a duration")
    mq("top --once --interval 2h", code=2, says="not in the range 100ms to 1h")
    mq("topics rm ls -y")


def tokens(mq: Cli) -> None:
    digest = hashlib.sha256(b"example-token").hexdigest()
    (mq.broker.data / "auth").mkdir(parents=True)
    (mq.broker.data / "auth" / "client.sha256").write_text(f"{digest}\n{hashlib.sha256(b'old ').hexdigest()}\n")
    mq.broker.start()
    printed = f"token  example-token\ndigest {digest}\n".encode()
    for content in [printed, b"example-token \n", BOM + b"example-token\n", b"example-token\r\n", b"old \n"]:
        mq("topics create t --token-file", mq.file(content))
    mq("topics create t --token-file", mq.file(b""), code=2, says="empty")
    mq("topics create t --token-file", mq.file("example-token".encode("utf-16")), code=2, says="UTF-16")
    mq("topics list", code=4, says="MORTARMQ_TOKEN")
    mq("topics list", MORTARMQ_TOKEN="example-token")
    mq("topics list", MORTARMQ_TOKEN_FILE=str(mq.file(printed)))
    mq("topics list --token-file", mq.file(printed), MORTARMQ_TOKEN="wrong")
    mq("topics list", code=2, says="both set", MORTARMQ_TOKEN="a", MORTARMQ_TOKEN_FILE="b")


def saved_files(mq: Cli) -> None:
    mq.broker.start()
    crlf = b"anna:one\r\n\r\nbob:two\r\n"
    pretty = b'{\n  "id": 1,\n  "item": "pear"\n}\n'
    blank_line = b'{"id":1}\n{"id":2}\n\n'
    cases = [
        (BOM + b"anna:one\nanna:two\n", "--key-sep :", b"anna=one|anna=two|", ""),
        (crlf, "--key-sep :", b"anna=one|=|bob=two|", "line 2 is empty"),
        (crlf, "--key-sep : --skip-empty", b"anna=one|bob=two|", "skipped"),
        (BOM + crlf, "--key-sep : --raw", BOM + b"anna=one\r|=\r|bob=two\r|", ""),
        (b"anna\tone\nbob\ttwo\n", r"--key-sep \t", b"anna=one|bob=two|", ""),
        (b"a\x1fb\n", r"--key-sep \x1f", b"a=b|", ""),
        (b"a\\b\n", "--key-sep \\", b"a=b|", ""),
        (blank_line, "", b'={"id":1}|={"id":2}|=|', "--skip-empty leaves them out"),
        (blank_line, "--skip-empty", b'={"id":1}|={"id":2}|', "published 2 of 3 lines"),
        (b"a\rb\r", "", b"=a\rb\r|", "carriage return"),
        (pretty, "--whole-file --key k", b"k=" + pretty + b"|", "published 1 message\n"),
        (b"\xff\xfe\x00\r\n", "--whole-file", b"=\xff\xfe\x00\r\n|", ""),
    ]
    mq("topics create t -p 1")
    first = 1
    for content, options, stored, says in cases:
        mq(f"produce t {options}", mq.file(content), says=says)
        expect(mq("consume t --format %k=%v| --from", first), stored)
        first += stored.count(b"|")
    for encoding in ["utf-16", "utf-16-le", "utf-16-be"]:
        content = "anna:one\r\nanna:two\r\n".encode(encoding)
        mq("produce t --key-sep :", mq.file(content), code=2, says="UTF-16; save it as UTF-8")
    mq("produce t --whole-file /dev/zero", code=2, says=f"the file is longer than {VALUE_BYTES_MAX} bytes")
    expect(mq("consume t --from", first), b"")


def published(mq: Cli, options: str, *contents: bytes, **expected: Any) -> list[tuple[str, str]]:
    """Keys and values in a new topic. mq.stderr is that of `produce`."""
    topic = os.urandom(8).hex()
    mq(f"topics create {topic} -p 1")
    mq(f"produce {topic} {options}", *map(mq.file, contents), **expected)
    said = mq.stderr
    messages = [(each["key"], each["value"]) for each in mq.objects(f"consume {topic}")]
    mq.stderr = said
    return messages


def spreadsheets(mq: Cli) -> None:
    mq.broker.start()
    quoted = b'"anna"\t"first line\nsecond line"\n"bob"\t"said ""hi"""\n'
    cells = [("anna", "first line\nsecond line"), ("bob", 'said "hi"')]
    as_lines = [('"anna"', '"first line'), ("", 'second line"'), ('"bob"', '"said ""hi"""')]
    expect(published(mq, r"--key-sep \t", quoted, says="2 lines have a quoted cell, the first is line 1"), as_lines)
    assert "--csv" in mq.stderr
    expect(published(mq, r"--csv --key-sep \t", quoted), cells)
    expect(mq.stderr, "published 2 messages\n")
    plain = [("a", "1"), ("b", "2")]
    for options, content in [
        ("", b"a,1\nb,2"),
        ("", BOM + b'a,"1"\r\n\r\n  \r\n,\r\n"",""\r\n"b",2\r\n'),
        ("", b"a,1\rb,2\r"),
        ("--key-sep ; --skip-header", b"sep=;\r\nkey;value\r\na;1\r\nb;2\r\n"),
        ("--key-sep ::", b'"a"::1\nb::"2"'),
    ]:
        expect(published(mq, f"--csv {options}", content), plain)
    expect(published(mq, "--csv --skip-header", b"k,v\na,1", b"k,v\nb,2"), plain)
    expect(mq.stderr, "published 2 messages\n")
    for title in (b"Orders in March,\n,\n", b"Orders\nMarch\n"):
        published(mq, "--csv --skip-header", title + b"k,v\na,1", says="row 1, which looks like a title; row 3 may be the header")
    expect(published(mq, "--csv", b'a,5" disk,"x,y"\n', says="row 1 has more than two cells"), [("a", '5" disk,"x,y"')])
    expect(published(mq, "--csv", b'"one, cell"\n', says="row 1 has no separator"), [("", "one, cell")])
    expect(published(mq, "--csv", b'a, "1"\n', says="row 1 has a space before a quoted cell"), [("a", ' "1"')])
    published(mq, "--csv", "a,grüße\n".encode("cp1252"), says="row 1 is not UTF-8")
    for content, stored, says in [
        (b"a;1,5\n", [], "row 1: the separator may be a semicolon"),
        (b"a\t1\n", [], "row 1: the separator may be a tab"),
        (quoted, [], "row 1: a quoted cell is not followed by the separator"),
        (b'a,1\nb,"open\nc,3\n', plain[:1], "row 2: a quoted cell has no closing quote"),
        ("a,1\n".encode("utf-16"), [], "UTF-16"),
    ]:
        expect(published(mq, "--csv", content, code=2, says=says), stored)

    # Rows, quotes and line ends fall on the boundaries between reads.
    rng = random.Random(1)
    rows = [(f"k{n}", "".join(rng.choices('",\r\n;ü', k=rng.choice([0, 1, 5, 40])))) for n in range(30_000)]
    rows.append(("long", '"\r\n' * 100_000))
    saved = io.StringIO()
    csv.writer(saved).writerows(rows)
    expect(published(mq, "--csv", saved.getvalue().encode()), rows)


def json_lines(mq: Cli) -> None:
    mq.broker.start()
    deep = "[" * 100_000 + "]" * 100_000
    for written, stored in [
        ('{"a": 1, "value": [true, "x }, \\" y"]}', '{"a":1,"value":[true,"x }, \\" y"]}'),
        ("1.10", "1.10"),
        ("123456789012345678901234567890", "123456789012345678901234567890"),
        ("false", "false"),
        ("null", ""),
        (deep, deep),
    ]:
        lines = f'{{"key": "value", "value" : {written} }}\n{{"value":{written},"headers":{{"value":"h"}}}}\n'
        expect(published(mq, "--from-json", lines.encode()), [("value", stored), ("", stored)])
    for content, says in [
        (b'```json\n{"value":"a"}\n```\n', "a Markdown code fence"),
        (b'{"value":"a"}\r{"value":"b"}\r', "lines end in CR alone"),
        (b'[{"value":"a"}]\n', "a JSON array"),
        (b'[\n  {"value":"a"}\n]\n', "a JSON array"),
        (b'{\n  "value": "a"\n}\n', "an object spans several lines"),
        (b'{"value":{"a":1,}}\n', "column 16: trailing comma"),
        (b'{"value":apple}\n', "must be in double quotes"),
        (b'{"key":1,"value":"a"}\n', '"key" is not a string; put it in double quotes\n'),
    ]:
        expect(published(mq, "--from-json", content, code=2, says=says), [])
    fenced = mq.file(b"```json\n{}\n```\n")
    checked = subprocess.run([mq.broker.programs / "mortarmqd", "--config", fenced, "--check-config"], capture_output=True, check=False)
    assert checked.returncode == 2 and b"a Markdown code fence" in checked.stderr, checked


def wording(mq: Cli) -> None:
    mq("backup --gone a.mmb", code=2, says="unknown option --gone (if an earlier release had it, see the upgrade steps in the change log)")
    mq.broker.start()
    mq("topics create orders -p 1")
    mq("topics create jobs -p 1")
    for count, summary in (3, "published 3 messages\n"), (1, "published 1 message\n"):
        mq("produce orders", stdin=numbers(1, count))
        expect(mq.stderr, summary)
    for command in ["produce nosuch", "consume nosuch", "consume nosuch -g new", "groups seek new --topic nosuch --to 1 -y"]:
        mq(command, stdin=b"a\n", code=4, says="topic nosuch: UNKNOWN_TOPIC: it does not exist")
    mq("consume orders -g g -n 1 --reject")
    mq("consume jobs -g g", code=4)
    expect(mq.stderr, "mortarmq: topic jobs: GROUP_EXISTS_MISMATCH: the group g reads the topic orders (use another --group)\n")
    expect("".join(mq.on_terminal("topics create orders -p 2", code=4)).count("another name"), 1)
    wait_for_letters(mq, "g", 1)
    mq("dlq list orders --timeout 1ms", says="1 dead letter\n")
    mq("dlq replay orders --limit 1", says="1 dead letter published")


def escapes(mq: Cli) -> None:
    mq.broker.start()
    mq("topics create t -p 1")
    value = b"\x1b]0;title\x07\tgr\xc3\xbc\\\r\xc2\x9b\xff\nsecond"
    shown = [r"\x1b]0;title\x07" + "\tgrü\\" + r"\x0d\xc2\x9b\xff", "second"]
    mq("produce t --whole-file -H", "h=\x1b\u202e", "--key", "\x1b[2J\n", stdin=value)
    expect(mq.on_terminal("consume t"), shown)
    expect(mq.on_terminal(r"consume t --format %k|%{h}|%h\n"), [r"\x1b[2J\x0a|\x1b\xe2\x80\xae|h=\x1b\xe2\x80\xae"])
    expect(mq.on_terminal("consume t --format \x1b[1m%p\\n"), ["\x1b[1m0"])
    expect(mq.on_terminal("consume t --raw --format %k"), ["\x1b[2J"])
    expect(mq("consume t --format %k%v"), b"\x1b[2J\n" + value)
    expect(mq.on_terminal("consume t -g g -n 1 --reject"), shown)
    wait_for_letters(mq, "g", 1)
    expect(mq.on_terminal("dlq show t 0 1 --value"), shown[:1])
    expect(mq("dlq show t 0 1 --value"), value)
    name = "missing/\x1b[2J"
    for command in ["produce t", "produce t --ack-log", "verify", "topics list --token-file", "topics list --ca-file"]:
        mq(command, name, code=2, says=r"missing/\x1b[2J")
        assert "\x1b" not in mq.stderr, command
    for program, *options in [["mortarmq-dump"], ["mortarmqd", "--check-config", "--config"]]:
        errors = subprocess.run([mq.broker.programs / program, *options, name], capture_output=True, timeout=60, check=False).stderr
        assert rb"missing/\x1b[2J" in errors and b"\x1b" not in errors, errors


def no_groups(mq: Cli) -> None:
    mq.broker.start()
    for topic in ["unread", "read"]:
        mq("topics create --when-settled", topic)
        mq("produce", topic, stdin=b"kept\n")
    mq("groups seek g --topic read --to earliest --yes")
    for port in [[], ["--admin", mq.broker.admin]]:
        mq("topics describe unread", *port, says="the topic has no groups; --when-settled removes nothing")
        mq("topics describe read", *port)
        assert "no groups" not in mq.stderr, mq.stderr


def round_trip(mq: Cli) -> None:
    mq.broker.start()
    mq("topics create a -p 1")
    mq("topics create b -p 1")
    value = bytes(range(256)) * 1000
    mq("produce a --whole-file -H a=1,2 -H a= -H", "Trace-Id: x=y", "-H", b"bin=\xff", "--key", b"\xfe", stdin=value)
    mq("produce a", stdin="grüße\n\n".encode())
    exported = mq("consume a --json")
    mq("produce b --from-json", stdin=exported)
    for topic in "ab":
        expect(mq(f"consume {topic} -n 1 --format %k%v"), b"\xfe" + value)
        headers = mq(f"consume {topic} --format", r"%h %{Trace-Id} %a\n")
        expect(headers, b"a=1\\x2c2,a=,Trace-Id=x=y,bin=\\xff x=y -\n  -\n  -\n")
    mq("topics create repeats -p 1")
    mq("produce repeats -H n=first -H other=x -H n=last", stdin=b"repeated\n")
    expect(mq("consume repeats --format %{n}|%h"), b"last|n=first,other=x,n=last")
    mq("consume missing", code=4, says="topic missing: UNKNOWN_TOPIC: it does not exist (`mortarmq topics create")
    for alone, in_group in zip(mq.objects("consume a"), mq.objects("consume a -g g -n 3"), strict=True):
        expect(alone | {"attempt": 1}, in_group)
    mq("produce b --from-json", stdin=BOM + b'{"value":"v","key":null,"headers":{"h":"1"}}\r\n\r\n')
    expect(mq("consume b --last 1 --format %k%v%h"), b"vh=1")
    for line, says in [
        (b"{", "not a JSON object"),
        (b'{"id":1}', 'unknown member "id"'),
        (b'{"key":"k"}', '"value" is missing'),
        (b'{"key":' + b"[" * 100_000 + b"]" * 100_000 + b',"value":"v"}', '"key" is not a string'),
        (b'{"value_hex":"abc"}', "hex digits"),
        (b'{"value":"","headers":[1]}', '"headers" must be'),
    ]:
        mq("produce b --from-json", stdin=line, code=2, says=says)
    for header, says in [("novalue", "not NAME=VALUE"), ("=v", "name"), ("a=" + "x" * 70_000, "6553")]:
        mq("produce b -H", header, stdin=b"v\n", code=2, says=says)
    expect(mq.rows("topics describe b")[0][:4], ["0", "1", "4", "4"])


def reading(mq: Cli) -> None:
    mq.broker.start()
    mq("topics create t -p 2")
    expect(mq("consume t"), b"")
    mq("produce t", stdin=numbers(1, 10_000))
    expect(sorted(map(int, mq("consume t").split())), list(range(1, 10_001)))
    expect(mq(r"consume t -p 1 --format %s\n"), numbers(1, 5000))
    expect(mq(r"consume t -p 1 --from 4990 -n 3 --format %s\n"), numbers(4990, 4992))
    expect(sorted(mq("consume t --last 2 --format %p:%s,").split(b",")[:-1]), [b"0:4999", b"0:5000", b"1:4999", b"1:5000"])
    mq("consume t --from 5002", code=4, says="OUT_OF_RANGE")
    mq("consume t --from 1772373600", code=4, says="write @1772373600")
    mq("consume t -p 2", code=4, says="UNKNOWN_PARTITION")
    mq("consume nothing", code=4, says="UNKNOWN_TOPIC")
    expect(mq("groups list"), b"")
    expect(mq("consume t --from latest --timeout 200ms"), b"")
    with mq.running("consume t --last 1 --follow") as follower:
        assert follower.stdout
        expect({follower.stdout.readline(), follower.stdout.readline()}, {b"9999\n", b"10000\n"})
        mq.broker.stop()
        mq.broker.start()
        mq("produce t", stdin=b"after\n")
        expect(follower.stdout.readline(), b"after\n")
        follower.send_signal(signal.SIGINT)
        expect((follower.stdout.read(), follower.wait()), (b"", 0))


def times(mq: Cli) -> None:
    mq.broker.start()
    mq("topics create t -p 1")
    mq("produce t", stdin=b"old\n")
    mq("produce t", stdin=b"new\n")
    (_, old), (text, new) = mq.rows(r"consume t --format %T\t%U\n")
    assert int(old) < int(new)
    for start in [text, f"@{new}"]:
        expect(mq("consume t --from", start), b"new\n")
    for start in ["1h", "-1h", "2 days ago", "an hour ago", "Yesterday", "yesterday at 2pm", "2020-01-01"]:
        expect(mq("consume t --from", start), b"old\nnew\n")
    expect(mq("consume t --from 2999-01-01", says="in the future"), b"")
    berlin = "CET-1CEST,M3.5.0,M10.5.0/3"
    same = ["2020-07-01 14:30", "2020-07-01T14:30:00", "2020/07/01 2:30 PM", "1.7.2020 14:30", "Jul 1, 2020 14:30"]
    same += ["2020-07-01T12:30:00Z", "2020-07-01 12:30 UTC", "2020-07-01 08:30:00 -0400", "2020-07-01T18:00+05:30"]
    for start in [*same, "Wed, 01 Jul 2020 12:30:00 GMT", "@1593606600", "@1593606600000"]:
        mq("consume t --from", start, says="starting at 2020-07-01 14:30:00 +0200", TZ=berlin)
    for start, says in [
        ("01/02/2020", "not a time"),
        ("1.7.20", "not a time"),
        ("25:00", "not a time"),
        ("2020-07-01 14:30 PST", "not a time"),
        ("2020-02-30", "does not exist"),
        ("2020-03-29 02:30", "does not exist"),
        ("2020-10-25 02:30", "occurs twice"),
    ]:
        mq("consume t --from", start, code=2, says=says, TZ=berlin)


def seek_and_lag(mq: Cli) -> None:
    mq.broker.start()
    mq("topics create t -p 4")
    mq("groups seek g --to earliest -y", code=4, says="--topic TOPIC creates it")
    mq("groups seek g --topic t --to earliest -y")
    mq("produce t", stdin=numbers(1, 1000))
    for source in ["", f"--admin {mq.broker.admin}"]:
        expect(mq(f"groups describe g {source}", says="is 1000 messages behind"), b"")
        expect(mq.rows(f"groups describe g --partitions {source}"), [[str(p), "1", "250", "250", "0", "-"] for p in range(4)])
        expect(mq.rows(f"groups list {source}"), [["g", "t", "250", "empty"]])
        expect(mq.objects(f"groups list {source}")[0][0]["total_lag"], 1000)
        expect([row[:4] for row in mq.rows(f"topics describe t {source}")], [[str(p), "1", "250", "250"] for p in range(4)])
        expect(mq.objects(f"topics describe t {source}")[0]["messages"], 1000)
        mq(f"topics describe u {source}", code=4, says="there is no topic u")
        mq(f"groups describe h {source}", code=4, says="there is no group h")
    mq("groups seek g --to latest", code=2, says="give --yes")
    mq("groups seek g -y", code=2, says="give --to")
    mq("groups seek g --to 252 -y", code=4, says="OUT_OF_RANGE")
    mq("groups seek g --to 1 --topic u -y", code=4, says="g reads t, not u")
    expect(mq.rows("groups seek g --last 5 --dry-run")[0], ["0", "1", "246", "5"])
    expect(mq.rows("groups seek g --to latest -y")[3], ["3", "1", "251", "0"])
    expect(mq.rows("groups seek g --to 249 -p 2 -y"), [["2", "251", "249", "2"]])
    with mq.running(r"consume t -g g --format %p:%s\n") as member:
        assert member.stdout
        expect([member.stdout.readline(), member.stdout.readline()], [b"2:249\n", b"2:250\n"])
        mq("groups seek g --to 1h -y", code=4, says="has members")
    mq("groups seek g --to 1h -y")
    expect(len(set(mq("consume t -g g -n 1000").split())), 1000)


def terminal(mq: Cli) -> None:
    mq.broker.start()
    expect(mq.on_terminal("topics create orders -p 2"), ["result   topic_id", "created         1"])
    mq("topics create 注文 -p 10")
    listed = ["name    partitions  state   created_epoch", "orders           2  active  -", "注文            10  active  -"]
    expect(mq.on_terminal("topics list"), listed)
    mq("produce orders", stdin=numbers(1, 6))
    mq("groups seek billing --topic orders --to earliest -y")
    expect(mq.on_terminal("groups list"), ["group    topic   total_lag  state", "billing  orders          6  empty"])
    described = [line.split() for line in mq.on_terminal("groups describe billing")]
    expect(described[1], ["billing", "orders", "6", "empty", "0"])
    expect(described[4:], [[partition, "1", "3", "3", "0", "-"] for partition in "01"])
    expect(mq.on_terminal("topics describe orders")[1].split()[:3], ["orders", "2", "6"])
    mq("consume orders --from", "a\x1b[2Jb", code=2, says=r"\x1b[2J")


def dead_letters(mq: Cli) -> None:
    mq.broker.start()
    mq("topics create t -p 1")
    key = b"\xc2\x9b\xff\x1b" + "\u202eü".encode()
    mq("produce t --whole-file -H trace=7 --key", key, stdin=b"\x00\xff\n")
    mq("produce t", stdin=b"second\n")
    originals = mq.objects("consume t -g billing -n 2 --reject")
    # No group has an unsettled message, so there is nothing to wait for, however long the timeout is.
    expect(len(mq.rows("dlq list t --timeout 1h")), 2)
    mq("dlq show t 0 3 --timeout 1h", code=4, says="no open dead letter")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        for rows in pool.map(mq.rows, ["dlq list t --timeout 1"] * 3):
            expect([row[-1] for row in rows], ["\\xc2\\x9b\\xff\\x1b\u202eü", ""])
    shown = mq.on_terminal("dlq list t --timeout 1ms")[1]
    assert " billing " in shown and " +0000 " in shown and shown.endswith(r"\xc2\x9b\xff\x1b\xe2\x80\xaeü"), shown
    expect(mq.on_terminal("dlq show t 0 1")[-2:], ["header     trace=7", r"value      \x00\xff\x0a"])
    expect(mq.rows("dlq show t 0 1")[-2:], [["value", r"\x00\xff\x0a"], ["header", "trace", "7"]])
    assert b"\xc2\x9b" not in mq("dlq show t 0 1 --json")
    (letter,) = mq.objects("dlq show t 0 1")
    expect((letter["key_hex"], letter["value_hex"], letter["deaths"][0]["group"]), (key.hex(), "00ff0a", "billing"))
    mq("dlq replay t --limit 1")
    expect(mq.objects("consume t -g billing -n 1"), [originals[0] | {"sequence": 3}])
    expect([row[1] for row in mq.rows("dlq list t --timeout 1ms")], ["2"])
    mq("dlq show t 0 1 --timeout 1ms", code=4, says="no open dead letter")

    # As after a replay in which an earlier dead letter failed.
    with mortarmq.Client(mq.broker.address) as client, client.consume("t.dlq", "gaps") as consumer:
        consumer.receive()
        consumer.ack(consumer.receive())
    expect([row[1] for row in mq.rows("dlq list t --group gaps --timeout 1h")], ["1"])

    # Behind a backlog, a message that is rejected within the timeout is listed too.
    mq("produce t", stdin=b"late\n")
    mq("consume t -g behind -n 1")  # billing has no backlog while its consumer holds the last message
    with mq.running("dlq list t --timeout 1h") as listing:
        mq("consume t -g billing -n 1 --reject")
        mq("groups delete behind --yes")
        expect([line.split(b"\t")[1] for line in listing.communicate(timeout=120)[0].splitlines()], [b"2", b"3"])
    mq("produce t", stdin=b"rejected\nbacklog\n")
    mq("consume t -g billing -n 1 --reject")
    expect([row[1] for row in mq.rows("dlq list t")], ["2", "3", "4"])


def main() -> None:
    scenarios = [addresses, typed_words, tokens, saved_files, round_trip, reading, times, seek_and_lag, terminal, no_groups]
    by_name = {scenario.__name__: scenario for scenario in [*scenarios, spreadsheets, json_lines, wording, escapes, dead_letters]}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", help="directory with mortarmq and mortarmqd")
    parser.add_argument("scenario", choices=by_name)
    options = parser.parse_args()
    with contextlib.closing(LocalBroker(options.programs)) as broker:
        by_name[options.scenario](Cli(broker))


if __name__ == "__main__":
    main()
