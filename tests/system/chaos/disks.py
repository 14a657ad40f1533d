"""A file system that can lose its unsynced writes. Needs root, loop devices and mkfs.ext4."""

import fcntl
import os
import shutil
import struct
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from actors.broker.node import wait_until
from tests.support.tools import require_linux

_IMAGE_BYTES = 2 << 30
_EXT4_IOC_SHUTDOWN = 0x8004587D
_EXT4_GOING_FLAGS_NOLOGFLUSH = 2


class DiskUnavailableError(Exception):
    """This machine cannot mount a disk image. The message gives the reason."""


class Disk:
    """An ext4 image, mounted at `directory`."""

    def __init__(self, image: Path, directory: Path) -> None:
        self._image, self._directory = image, directory

    def mount(self) -> None:
        """Mount the image. Unmounting releases its loop device."""
        _run("mount", "-o", "loop", self._image, self._directory)

    def sync(self) -> None:
        """Write everything back, as the kernel does every half minute."""
        _run("sync", "--file-system", self._directory)

    def lose_power(self) -> None:
        """Discard whatever has not been written back. No process may be using the disk."""
        assert self._directory.is_mount(), "this would shut down the machine's own file system"
        descriptor = os.open(self._directory, os.O_RDONLY)
        try:
            flags = struct.pack("I", _EXT4_GOING_FLAGS_NOLOGFLUSH)
            fcntl.ioctl(descriptor, _EXT4_IOC_SHUTDOWN, flags)
        finally:
            os.close(descriptor)
        self.unmount()
        self.mount()

    def unmount(self) -> None:
        """Unmount the image once the killed processes have closed their files."""
        command = ["umount", str(self._directory)]
        wait_until(
            lambda: not subprocess.run(command, capture_output=True, check=False).returncode,
            f"{self._directory} to be unmounted",
        )


@contextmanager
def temporary_disk(directory: Path) -> Iterator[Disk]:
    """Mount a new, sparse image at a new directory.

    Raises:
        DiskUnavailableError: Without root, mkfs.ext4 or a loop device.
    """
    require_linux("loop devices")
    if os.geteuid() != 0 or not shutil.which("mkfs.ext4"):
        raise DiskUnavailableError("mounting a disk image needs root and mkfs.ext4")
    directory.mkdir()
    image = directory.with_suffix(".img")
    with image.open("xb") as file:
        file.truncate(_IMAGE_BYTES)
    _run("mkfs.ext4", "-q", image)
    disk = Disk(image, directory)
    try:
        disk.mount()
    except subprocess.CalledProcessError as error:
        raise DiskUnavailableError(f"cannot mount a loop device: {error.stderr}") from None
    try:
        yield disk
    finally:
        if directory.is_mount():
            disk.unmount()


def _run(*argv: str | Path) -> None:
    subprocess.run(argv, capture_output=True, text=True, check=True)
