"""Chooses the address that a connection tries next, and the pause before it."""

import re
from collections.abc import Iterable

from ._loop import system_random
from ._stream import TlsSettings
from ._token import Token

DEFAULT_PORT = 7188
_ADDRESS = re.compile(r"(?:\[(?P<ipv6>[^\[\]\s]+)\]|(?P<host>[^\[\]\s/]+?))(?::(?P<port>[0-9]+))?")
_PAUSE_MIN, _PAUSE_WHILE_NODES_RESPOND, _PAUSE_MAX = 0.05, 0.2, 2.0
_MEMBER_ROUND_ONE_IN = 15
_SILENT_HINT_SECONDS = 10.0


def split_address(address: str) -> tuple[str, int]:
    parts = _ADDRESS.fullmatch(address)
    port = int(parts["port"] or DEFAULT_PORT) if parts else 0
    if not parts or not 0 < port < 65536 or (":" in (parts["host"] or "") and not parts["port"]):
        raise ValueError(f"{address!r} is not an address: write host:port, with the port of listen_client and an IPv6 host in brackets")
    return parts["ipv6"] or parts["host"], port


def parse_addresses(addresses: str | Iterable[str]) -> list[str]:
    entries = list(addresses) if isinstance(addresses, Iterable) and not isinstance(addresses, (str, bytes)) else [addresses]
    result = []
    for entry in entries:
        if not isinstance(entry, str):
            raise TypeError(f"an address must be a str such as 'host:7188', not {type(entry).__name__}")
        result += [address.strip() for address in entry.split(",") if address.strip()]
    if not result:
        raise ValueError("no address is given: write host:port")
    for address in result:
        split_address(address)
    return result


def _is_address(text: str) -> bool:
    try:
        split_address(text)
    except ValueError:
        return False
    return True


class Cluster:
    """What all connections of a client know. The application's threads may replace the token."""

    def __init__(self, addresses: list[str], token: Token, tls: TlsSettings | None = None, client_name: bytes = b"") -> None:
        self.addresses, self.token, self.tls, self.client_name = addresses, token, tls, client_name
        self.has_connected = False  # a node has accepted CONNECT
        self.leader = addresses[0]  # the address that last served a request
        self.unproven_members: list[str] = []  # behind a load balancer, they may all drop packets
        self._given = addresses
        self._reaches_members = False
        self._given_members: set[str] = set()  # at any time
        self._members: list[str] = []

    def is_another_cluster(self, connect_result: bytes, address: str) -> bool:
        """Empty nodes may have founded one at the addresses of members that are gone."""
        return len(connect_result) <= 2 and address in self._given_members and address not in self._members

    def learn_members(self, connect_result: bytes, address: str) -> None:
        """A cluster whose nodes have been changed names them. They replace those that it named before."""
        if len(connect_result) <= 2:
            return
        named = connect_result[2 : 2 + int.from_bytes(connect_result[:2], "big")].decode(errors="replace").split(",")
        members = self._members = [each for each in named if _is_address(each)]
        self._given_members.update(each for each in self._given if each in members)
        self._reaches_members |= any(each in members for each in (address, *self._given))
        self.unproven_members = [] if self._reaches_members else members
        if self._reaches_members:
            self.addresses = list(dict.fromkeys([*self._given, *members]))


class Route:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.address = cluster.leader
        self._index = cluster.addresses.index(self.address) if self.address in cluster.addresses else -1
        self._attempts = 0  # that failed since a leader last served a request
        self._unanswered = 0  # attempts in a row that reached no node
        self._is_hint = False
        self._silent_hint, self._silent_until = "", 0.0
        self._tried_members = 0

    def on_served(self) -> None:
        self._cluster.leader = self.address
        self._attempts = self._unanswered = 0
        self._is_hint = False

    def on_failed(self, now: float, response: str | None, was_silent: bool) -> float:
        """Moves on to the next address and returns the pause. `response` is the text of the node's error, if a node responded."""
        addresses = self._cluster.addresses
        if was_silent and self.address not in addresses:
            # Behind a load balancer, every follower names a leader that cannot be reached directly.
            self._silent_hint, self._silent_until = self.address, now + _SILENT_HINT_SECONDS
        self._unanswered = self._unanswered + 1 if response is None else 0
        was_hint, hint = self._is_hint, self._usable_hint(response or "", now)
        self._is_hint = hint is not None and not was_hint  # two nodes may name each other
        if hint and self._is_hint:
            self.address = hint
            return 0.0
        if (members := self._cluster.unproven_members) and self._is_member_due():
            self.address = members[self._tried_members % len(members)]
            self._tried_members += 1
            return 0.0
        self._index = (self._index + 1) % len(addresses)
        self.address = addresses[self._index]
        self._attempts += 1
        if self._attempts == 1 or self._attempts % len(addresses):
            return system_random.uniform(0, _PAUSE_MIN)
        rounds = 0 if was_silent else self._unanswered // len(addresses)  # a silent attempt has already waited
        return system_random.uniform(0.25, 1) * min(_PAUSE_WHILE_NODES_RESPOND * (1 << min(max(rounds - 1, 0), 4)), _PAUSE_MAX)

    def _is_member_due(self) -> bool:
        """One is tried at the end of a round, after two rounds without a response, or now and then while no node names a leader."""
        addresses = self._cluster.addresses
        rounds = self._attempts // len(addresses) + 1
        return self.address == addresses[-1] and (self._unanswered >= 2 * len(addresses) or rounds % _MEMBER_ROUND_ONE_IN == 0)

    def _usable_hint(self, response: str, now: float) -> str | None:
        hint = re.match(r"leader node=\d+ addr=(\S+)", response)
        if not hint or hint[1] == self.address or (hint[1] == self._silent_hint and now < self._silent_until):
            return None
        return hint[1] if _is_address(hint[1]) else None
