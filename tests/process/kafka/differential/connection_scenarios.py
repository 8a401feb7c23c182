"""Version negotiation, malformed frames and SASL."""
from codec import encode, request_header
from connection import CLOSED, SILENT
from schemas import APIS
from servers import PASSWORD, USER


def without_apis(response):
    """Kafka offers more than the listener. What is compared is that each offers the highest version that this test knows."""
    if isinstance(response, dict):
        offered = {each["index"]: range(each["first"], each["last"] + 1) for each in response.pop("apis")}
        names = APIS if response["error"] == "NONE" else ["ApiVersions"]
        response["offers"] = {name: APIS[name].versions[-1] in offered.get(APIS[name].key, ()) for name in names}
    return response


def api_versions(s):
    for version in (*APIS["ApiVersions"].versions, 99, -1):
        connection = s.connect()
        s.note(f"version {version}", without_apis(connection.call("ApiVersions", version)))
        s.note(f"after version {version}", without_apis(connection.call("ApiVersions", 0)))
    for step, fields in (("unknown tag", {"tags": b"\1\x09\2ab"}), ("tag cut short", {"tags": b"\1\x09\7ab"}),
                         ("invalid software name", {"software": "no spaces"}), ("empty software version", {"software_version": ""})):
        s.note(step, without_apis(s.call("ApiVersions", 3, **fields)))


def frames(s):
    topic = s.topic()
    metadata = request_header(APIS["Metadata"].key, 1, 1)
    requests = {
        "empty frame": b"",
        "half a header": metadata[:5],
        "no client id": metadata[:8],
        "client id longer than the frame": metadata[:8] + encode("i16", 100) + b"abc",
        "no body": metadata,
        "unknown key": request_header(999, 0, 1),
        "negative key": request_header(-1, 0, 1),
        "key of a controller": request_header(4, 0, 1),
        "version 99": request_header(APIS["Metadata"].key, 99, 1) + bytes(8),
        "version -1": request_header(APIS["Metadata"].key, -1, 1) + bytes(8),
        "Fetch 3": request_header(APIS["Fetch"].key, 3, 1) + encode("i32", -1) + bytes(16),
        "array of 2 billion": metadata + encode("i32", 2**31 - 1),
        "array of -2": metadata + encode("i32", -2),
        "string longer than the frame": metadata + encode("i32", 1) + encode("i16", 100) + b"abc",
        "string of -2": metadata + encode("i32", 1) + encode("i16", -2),
    }
    raw = {step: encode("bytes", request) for step, request in requests.items()}
    raw |= {"negative size": encode("i32", -1), "size of 2 GB": encode("i32", 2**31 - 1), "HTTP": b"GET / HTTP/1.1\r\n\r\n"}
    for step, data in raw.items():
        connection = s.connect()
        connection.write(data)
        frame = connection.read_frame()
        s.note(step, frame if frame in (CLOSED, SILENT) else "answered")
    s.ask("bytes after the body", "Metadata", 1, topics=[topic], edit=lambda request: request + b"more")
    s.ask("null client id", "Metadata", 1, topics=[topic], client=None)
    s.ask("null topic name", "Metadata", 1, topics=[None])
    s.ask("null group", "Heartbeat", group=None)
    s.ask("null array", "ListOffsets", topics=None)
    s.ask("null bytes", "JoinGroup", group=s.name("group"), protocols=[{"name": "range", "metadata": None}])
    s.ask("boolean 2", "Metadata", 4, topics=[topic], edit=lambda request: request[:-1] + b"\2")
    connection = s.connect()
    for byte in connection.frame("Metadata", 1, topics=[topic]):
        connection.write(bytes([byte]))
    s.note("byte by byte", connection.receive())
    connection.write(connection.frame("Metadata", 1, topics=[topic]) + connection.frame("Metadata", 1, edit=lambda request: request[:-1]))
    s.note("before a malformed request", connection.receive())
    s.note("the malformed request", connection.receive())
    for api, schema in APIS.items():
        s.ask(f"{api} lacks its last byte", api, schema.versions[-1], edit=lambda request: request[:-1])


def plain(user=USER, password=PASSWORD, acting_as=""):
    return f"{acting_as}\0{user}\0{password}".encode()


def sasl(s):
    def converse(step, *requests, is_guarded=True):
        """Ends with a request that only an authenticated client may send."""
        connection = s.connect(sasl=is_guarded)
        for number, (api, version, fields) in enumerate([*requests, ("Metadata", 1, {})], 1):
            response = connection.call(api, version, **fields)
            s.note(f"{step}, {number} {api}", without_apis(response) if api == "ApiVersions" else response)

    def authenticate(data, version=1):
        return "SaslAuthenticate", version, {"data": data}

    handshake = ("SaslHandshake", 1, {"mechanism": "PLAIN"})
    for version in APIS["SaslAuthenticate"].versions:
        converse(f"version {version}", ("ApiVersions", 3, {}), handshake, authenticate(plain(), version))
    converse("no authentication")
    converse("handshake only", handshake)
    converse("no handshake", authenticate(plain()))
    converse("two handshakes", handshake, handshake)
    converse("other mechanism", ("SaslHandshake", 1, {"mechanism": "GSSAPI"}))
    converse("authenticated twice", handshake, authenticate(plain()), authenticate(plain()))
    for step, data in (("wrong password", plain(password="wrong")), ("empty password", plain(password="")), ("other user", plain("bob")),
                       ("empty user", plain("")), ("acting as itself", plain(acting_as=USER)), ("acting as another", plain(acting_as="bob")),
                       ("no separators", b"alice"), ("four parts", plain() + b"\0more")):
        converse(step, handshake, authenticate(data))
    converse("handshake without need", handshake, is_guarded=False)
    converse("authentication without need", authenticate(plain()), is_guarded=False)
    for step, data in (("bare token", plain()), ("wrong bare token", plain(password="wrong"))):
        connection = s.connect(sasl=True)
        s.note(f"{step}, handshake", connection.call("SaslHandshake", 0, mechanism="PLAIN"))
        connection.write(encode("bytes", data))
        s.note(step, connection.read_frame())
        s.note(f"{step}, Metadata", connection.call("Metadata", 1))


SCENARIOS = [api_versions, frames, sasl]
