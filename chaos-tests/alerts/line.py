"""A site's network line: a relay for UDP with a delay that can be changed."""

import selectors
import socket
import threading
import time
from collections import deque
from contextlib import suppress

HOST = "127.0.0.1"
DATAGRAM_BYTES_MAX = 65_535
Address = tuple[str, int]


class Line:
    def __init__(self, ports: dict[int, int]) -> None:
        """Forwards the datagrams for each key of `ports` to its value, and the replies back."""
        self.round_trip_seconds = 0.0
        self.selector = selectors.DefaultSelector()
        self.routes: dict[tuple[socket.socket, Address], tuple[socket.socket, Address]] = {}
        for port, target in ports.items():
            self.open(port, (HOST, target))
        threading.Thread(target=self.relay, daemon=True).start()

    def open(self, port: int, target: Address | None) -> socket.socket:
        opened = socket.socket(type=socket.SOCK_DGRAM)
        opened.bind((HOST, port))
        self.selector.register(opened, selectors.EVENT_READ, (opened, target))
        return opened

    def relay(self) -> None:
        waiting: deque[tuple[float, bytes, socket.socket, Address]] = deque()
        while True:
            for key, _ in self.selector.select(waiting[0][0] - time.monotonic() if waiting else None):
                inlet, target = key.data
                datagram, sender = inlet.recvfrom(DATAGRAM_BYTES_MAX)
                if (inlet, sender) not in self.routes:
                    outlet = self.open(0, None)
                    self.routes |= {(inlet, sender): (outlet, target), (outlet, target): (inlet, sender)}
                waiting.append((time.monotonic() + self.round_trip_seconds / 2, datagram, *self.routes[inlet, sender]))
            while waiting and waiting[0][0] <= time.monotonic():
                _, datagram, outlet, address = waiting.popleft()
                # A rule may drop it.
                with suppress(OSError):
                    outlet.sendto(datagram, address)
