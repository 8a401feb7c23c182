"""Scenarios for brokers of earlier releases, which a proxy imitates as far as the start of a connection goes."""

import contextlib
import re
import struct

from proxy import CONNECT, OK, Proxy
from world import World, scenario

ERR, GROUP = 8, 23
UNKNOWN_OP, MALFORMED_PAYLOAD, UNSUPPORTED_VERSION = 2, 3, 4


class EarlierRelease(Proxy):
    """Sends an empty result for CONNECT, or refuses it. `code` replaces that of the error to a GROUP request."""

    def __init__(self, world: World, code: int | None) -> None:
        super().__init__(world.address(world.leader()))
        self.is_websocket, self.code = world.websocket, code

    def framed(self, body: bytes) -> bytes:
        frame = struct.pack(">I", len(body)) + body
        return bytes([0x82, len(frame)]) + frame if self.is_websocket else frame

    def rewrite_from_broker(self, _connection: object, data: bytes) -> bytes:
        greeting = struct.pack(">BBI", OK, CONNECT, 0)
        if self.code == UNSUPPORTED_VERSION:
            greeting = struct.pack(">BHBH", ERR, self.code, CONNECT, 0)
        data = data.replace(self.framed(struct.pack(">BBIH", OK, CONNECT, 2, 0)), self.framed(greeting))
        if self.code is None:
            return data
        return re.sub(b"(?s)(?<=\0\0\0.%c)..(?=%c)" % (ERR, GROUP), struct.pack(">H", self.code), data)


@scenario(first=UNSUPPORTED_VERSION, without_groups=UNKNOWN_OP, without_group_settings=MALFORMED_PAYLOAD)
def release_before_0_5_0_is_refused(world: World, code: int) -> None:
    if world.tls:
        world.notes.append("not applicable: the proxy reads plain frames")
        return
    world.start()
    proxy = world.enter_context(contextlib.closing(EarlierRelease(world, code)))
    client, opened = world.start_client(proxy.address)
    error = opened.get("error") or client.publish("a")["error"]
    assert error["name"] == "UPGRADE_REQUIRED" and "runs a release before 0.5.0" in error["message"], error
    assert not world.stored()


@scenario()
def release_0_5_0_is_accepted(world: World) -> None:
    world.start()
    client = world.consumer(world.enter_context(contextlib.closing(EarlierRelease(world, None))).address)
    assert client.publish("a")["event"] == "published"
    client.expect_value("a")
