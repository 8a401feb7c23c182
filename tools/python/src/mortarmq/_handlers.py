"""Which handlers of run() the calling code is a part of. A close from there must not wait for them."""

import contextvars
import os

from ._member import Member

_scopes: contextvars.ContextVar[tuple[HandlerScope, ...]] = contextvars.ContextVar("mortarmq.handlers", default=())


class HandlerScope:
    """Encloses one call of a handler. Tasks and forked processes inherit it, so it names its process and records its end."""

    __slots__ = ("_token", "member", "pid")

    def __init__(self, member: Member) -> None:
        self.member: Member | None = member
        self.pid = os.getpid()

    def __enter__(self) -> None:
        self._token = _scopes.set((*(scope for scope in _scopes.get() if scope.member), self))

    def __exit__(self, *exception: object) -> None:
        self.member = None
        _scopes.reset(self._token)


def enclosing_handlers() -> tuple[Member, ...]:
    return tuple(scope.member for scope in _scopes.get() if scope.member and scope.pid == os.getpid())
