"""A disk that has stopped answering: ptrace holds each disk thread of a running broker where it next writes or syncs.

Unlike a preloaded library, this also works with sanitizers.
"""

import concurrent.futures
import contextlib
import ctypes
import os
import pathlib
import platform
import signal
import struct
import subprocess
import threading

from local_broker import wait_until

SYSCALL, SEIZE, INTERRUPT, GET_SYSCALL_INFO = 24, 0x4206, 0x4207, 0x420E
TRACESYSGOOD, CALL_STOP, CALL_ENTRY, WAIT_ALL = 1, signal.SIGTRAP | 0x80, 1, 0x40000000
# The numbers of fsync, fdatasync, pwrite64, pwritev and pwritev2. A thread that is held at the entry of one owns no lock of the
# process. Held anywhere else, even in its wait for work, it could make the event loop wait too.
DISK_CALLS = {"x86_64": {74, 75, 18, 296, 328}, "aarch64": {82, 83, 68, 70, 287}}

ptrace = ctypes.CDLL(None).ptrace
ptrace.argtypes, ptrace.restype = (ctypes.c_int, ctypes.c_int, ctypes.c_void_p, ctypes.c_void_p), ctypes.c_long


def disk_threads(pid):
    return {int(name.parent.name) for name in pathlib.Path(f"/proc/{pid}/task").glob("*/comm") if name.read_text() == "disk\n"}


def is_tracing_allowed():
    with subprocess.Popen(["sleep", "infinity"]) as child:
        is_allowed = ptrace(SEIZE, child.pid, 0, 0) == 0
        child.kill()
    return is_allowed


def is_before_disk_call(thread, status):
    info = ctypes.create_string_buffer(88)
    if os.WSTOPSIG(status) != CALL_STOP or ptrace(GET_SYSCALL_INFO, thread, len(info), info) <= 0:
        return False
    kind, number = struct.unpack_from("B23xQ", info)
    return kind == CALL_ENTRY and number in DISK_CALLS[platform.machine()]


def hold(threads, holding, ending):
    """ptrace wants every call from the thread that attached. The kernel releases the held threads when that one ends."""
    for thread in threads:
        assert ptrace(SEIZE, thread, 0, TRACESYSGOOD) == 0 and ptrace(INTERRUPT, thread, 0, 0) == 0, "cannot trace the broker"
        os.waitpid(thread, WAIT_ALL)
        ptrace(SYSCALL, thread, 0, 0)
    holding.set()
    while not ending.wait(0.001):
        for thread in threads:
            while (stop := os.waitpid(thread, WAIT_ALL | os.WNOHANG))[0] and not is_before_disk_call(*stop):
                ptrace(SYSCALL, thread, 0, 0)


@contextlib.contextmanager
def stalled_disk(pid):
    """The pool must have started all its threads, because a later one would not be held."""
    threads, holding, ending = disk_threads(pid), threading.Event(), threading.Event()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        tracer = pool.submit(hold, threads, holding, ending)
        try:
            wait_until(lambda: holding.is_set() or tracer.done(), "the stall")
            yield
            assert disk_threads(pid) == threads, "a disk thread was not held"
        finally:
            ending.set()
            tracer.result()
