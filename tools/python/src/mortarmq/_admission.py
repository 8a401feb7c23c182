"""Presents the token on a link's connections, and decides when its refusal is final. One node may not know a new token yet."""

from ._errors import MortarError, Refused
from ._route import Cluster

_ATTEMPTS_AT_ONE_ADDRESS = 3  # it may be a load balancer


class Admission:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._token, self._forms = cluster.token, [b""]
        self._first_refusal: MortarError | None = None  # of the forms that one node is being asked for
        # From the first refusal until a node accepts the token:
        self._refusals = 0
        self._tried: set[str] = set()
        self._refusal: Refused | None = None

    def next_form(self) -> bytes:
        if not self._first_refusal:
            self._token = self._cluster.token
            self._forms = list(self._token.forms)
        return self._forms[0]

    def on_accepted(self) -> None:
        self._token.prefer(self._forms[0])
        self._reset()

    def on_refused(self, address: str, error: MortarError) -> Refused | None:
        """None if the same node is to be asked with another form of the token."""
        first = self._first_refusal = self._first_refusal or error
        del self._forms[0]
        if self._forms:
            return None
        self._refusals += 1
        self._refusal = Refused(first.code, f"{address}: {first.text}{self._token.advice}")
        return self._refusal

    def on_failed(self, address: str) -> Refused | None:
        """An attempt has ended before CONNECT succeeded. Returns the refusal once every address was tried and none accepts the token."""
        self._first_refusal = None
        if not (refused := self._refusal):
            return None
        self._tried.add(address)
        addresses = set(self._cluster.addresses)
        if not addresses <= self._tried or self._refusals < (_ATTEMPTS_AT_ONE_ADDRESS if len(addresses) == 1 else 1):
            return None
        self._reset()
        return refused

    def _reset(self) -> None:
        self._first_refusal, self._refusals, self._refusal = None, 0, None
        self._tried.clear()
