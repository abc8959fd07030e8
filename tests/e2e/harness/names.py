"""A name server that knows what it is told: addresses, and services with their ports (RFC 1035, RFC 2782)."""

import socket
import struct
import threading

A, SRV = 1, 33
NO_SUCH_NAME = 3
ANSWER = 0x8580
PORT = 53


class Names:
    """`addresses` by name; `services` by name, each a list of targets with their ports. Both may change at any time."""

    def __init__(self, address):
        self.addresses, self.services, self.asked = {}, {}, 0
        self.is_stopped = False
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind((address, PORT))
        threading.Thread(target=self._serve, daemon=True).start()

    def stop(self):
        """Closes the port, so that queries are refused."""
        self.is_stopped = True
        self.socket.sendto(b"", self.socket.getsockname())

    def _serve(self):
        while True:
            question, client = self.socket.recvfrom(4096)
            if self.is_stopped:
                return self.socket.close()
            self.asked += 1
            self.socket.sendto(self._answer(question), client)

    def _answer(self, question):
        name, end = read_name(question, 12)
        (kind,) = struct.unpack_from(">H", question, end)
        answers, beside = [], []
        if kind == SRV:
            for target, port in self.services.get(name, []):
                answers.append(record(name, SRV, struct.pack(">HHH", 0, 0, port) + encode(target)))
                beside.append(record(target, A, socket.inet_aton(self.addresses[target])))
        elif kind == A and name in self.addresses:
            answers.append(record(name, A, socket.inet_aton(self.addresses[name])))
        code = 0 if name in self.addresses or name in self.services else NO_SUCH_NAME
        header = question[:2] + struct.pack(">HHHHH", ANSWER | code, 1, len(answers), 0, len(beside))
        return header + question[12 : end + 4] + b"".join(answers + beside)


def record(name, kind, data):
    return encode(name) + struct.pack(">HHIH", kind, 1, 5, len(data)) + data


def encode(name):
    return b"".join(bytes([len(label)]) + label.encode() for label in name.split(".")) + b"\0"


def read_name(message, at):
    """A name of a question, which is never abbreviated, and where it ends."""
    labels = []
    while message[at]:
        labels.append(message[at + 1 : at + 1 + message[at]].decode().lower())
        at += 1 + message[at]
    return ".".join(labels), at + 1
