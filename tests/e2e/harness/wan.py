"""The network between sites: a process that carries IP packets between TUN devices, after a delay or not at all."""

import fcntl
import heapq
import itertools
import multiprocessing
import os
import select
import struct
import time

TUN = "/dev/net/tun"
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000
NOWHERE = -1


def address(place, host):
    """The third byte of an address is the number of its place."""
    return f"10.79.{place}.{host}"


class Wan:
    """Has a device `wan-N` for each place. `round_trips_ms` is by pair of places; other pairs have no delay. The place
    `spared` also reaches a place that is cut off."""

    def __init__(self, places, round_trips_ms, spared=None):
        self.spared = spared
        self.devices = [new_device(f"wan-{place}") for place in range(places)]
        self.delays_s = {frozenset(pair): round_trip_ms / 2000 for pair, round_trip_ms in round_trips_ms.items()}
        forking = multiprocessing.get_context("fork")
        self.isolated = forking.RawValue("i", NOWHERE)
        self.process = forking.Process(target=self._forward)

    def start(self):
        """Call it before the case starts threads."""
        self.process.start()

    def cut_off(self, place):
        """Drops all packets from and to a place, also those that are under way."""
        self.isolated.value = place

    def heal(self):
        self.isolated.value = NOWHERE

    def kill(self):
        if self.process.is_alive():
            self.process.kill()
            self.process.join()

    def _connects(self, *places):
        return self.isolated.value not in places or self.spared in places

    def _forward(self):
        under_way, numbers = [], itertools.count()
        while True:
            wait_s = max(0, under_way[0][0] - time.monotonic()) if under_way else None
            for device in select.select(self.devices, [], [], wait_s)[0]:
                packet = os.read(device, 1 << 16)
                source, target = self.devices.index(device), packet[18]
                if packet[0] >> 4 == 4 and target < len(self.devices) and self._connects(source, target):
                    due = time.monotonic() + self.delays_s.get(frozenset((source, target)), 0)
                    heapq.heappush(under_way, (due, next(numbers), source, target, packet))
            while under_way and under_way[0][0] <= time.monotonic():
                _, _, source, target, packet = heapq.heappop(under_way)
                if self._connects(source, target):
                    os.write(self.devices[target], packet)


def new_device(name):
    device = os.open(TUN, os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI))
    return device
