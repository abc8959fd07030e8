"""The socket of a service manager with a watchdog, for the nodes that a case starts afterwards."""

import contextlib
import os
import socket


class ServiceManager:
    def __init__(self):
        self._socket, name = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM), f"chronik-watchdog-{os.getpid()}"
        self._socket.bind(f"\0{name}")
        self._socket.setblocking(False)
        os.environ.update(NOTIFY_SOCKET=f"@{name}", WATCHDOG_USEC="4000000")

    def heard(self):
        """Returns the messages since the last call."""
        messages = []
        with contextlib.suppress(BlockingIOError):
            while True:
                messages.append(self._socket.recv(100))
        return messages
