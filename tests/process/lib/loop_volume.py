"""A file system on a loop device, whose power a test can cut. It needs root."""

import contextlib
import fcntl
import os
import pathlib
import struct
import subprocess

FS_IOC_SHUTDOWN, WITHOUT_LOG_FLUSH = 0x8004587D, 2


def use_own_mounts():
    """A mount namespace that another test creates would copy these mounts, and a copy keeps a file system shut down after it is unmounted."""
    with contextlib.suppress(OSError):
        os.unshare(os.CLONE_NEWNS)
        subprocess.run(["mount", "--make-rprivate", "/"], check=True)


class LoopVolume:
    def __init__(self, path, file_system, size="2G"):
        self.path = pathlib.Path(path)
        self.image = self.path.with_suffix(".image")
        self.path.mkdir()
        subprocess.run(["truncate", f"--size={size}", self.image], check=True)
        subprocess.run([f"mkfs.{file_system}", "-q", self.image], check=True)

    def mount(self):
        subprocess.run(["mount", "-o", "loop", self.image, self.path], check=True)

    def unmount(self):
        # A file system that is shut down may refuse stat.
        if str(self.path) in pathlib.Path("/proc/self/mounts").read_text().split():
            subprocess.run(["umount", self.path], check=True)


def cut_power(mount_point):
    """Shuts the file system down without writing its log or any cached page. That does not cover a drive's own cache."""
    assert mount_point.is_mount()
    descriptor = os.open(mount_point, os.O_RDONLY)
    try:
        fcntl.ioctl(descriptor, FS_IOC_SHUTDOWN, struct.pack("I", WITHOUT_LOG_FLUSH))
    finally:
        os.close(descriptor)
