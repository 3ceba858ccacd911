"""Carries IP packets between the machines' TUN devices, with the rate, delay, loss and cuts of their links.

The kernel needs no queueing discipline for that. Each argument is HOST:DESCRIPTOR. Each line of the input is a JSON array
of a host, a field of its `Link` and the new value.
"""

import contextlib
import dataclasses
import heapq
import itertools
import json
import os
import random
import select
import sys
import time

# A narrow link drops a packet that would wait longer than this.
MAX_QUEUE_S = 0.05
MAX_PACKET_BYTES = 2048


@dataclasses.dataclass
class Link:
    """The link between a host and the switch. Rate, delay and loss apply to each direction."""

    mbit: float = 0
    delay_ms: float = 0
    loss_percent: float = 0
    unreachable: tuple = ()
    busy_until: dict = dataclasses.field(default_factory=lambda: {"up": 0, "down": 0})

    def carry(self, direction, size, now):
        """Returns the seconds that a packet spends on this link, or None if the link drops it."""
        if self.loss_percent and random.random() * 100 < self.loss_percent:
            return None
        wait = 0
        if self.mbit:
            wait = max(0, self.busy_until[direction] - now)
            if wait > MAX_QUEUE_S:
                return None
            wait += size * 8 / (self.mbit * 1e6)
            self.busy_until[direction] = now + wait
        return wait + self.delay_ms / 1000


def route(links, source, packet, now):
    """Returns the receiver of a packet and its time of arrival, or None if the packet is dropped."""
    # The last byte of an IPv4 destination is the number of the host.
    receiver = packet[19] if packet[0] >> 4 == 4 else None
    if receiver not in links or receiver in links[source].unreachable:
        return None
    up = links[source].carry("up", len(packet), now)
    down = None if up is None else links[receiver].carry("down", len(packet), now)
    return None if down is None else (receiver, now + up + down)


def main():
    # A switch that waits for the processor makes the links slower than the plan says.
    with contextlib.suppress(PermissionError):
        os.nice(-15)
    devices = dict(map(int, argument.split(":")) for argument in sys.argv[1:])
    hosts = {device: host for host, device in devices.items()}
    links = {host: Link() for host in devices}
    orders = open(0, "rb", buffering=0)
    in_flight, numbers = [], itertools.count()
    while True:
        now = time.monotonic()
        while in_flight and in_flight[0][0] <= now:
            _, _, receiver, packet = heapq.heappop(in_flight)
            os.write(devices[receiver], packet)
        for ready in select.select([orders, *hosts], [], [], in_flight[0][0] - now if in_flight else None)[0]:
            if ready is orders:
                if not (line := orders.readline()):
                    return
                host, field, value = json.loads(line)
                setattr(links[host], field, value)
                continue
            packet = os.read(ready, MAX_PACKET_BYTES)
            if routed := route(links, hosts[ready], packet, time.monotonic()):
                heapq.heappush(in_flight, (routed[1], next(numbers), routed[0], packet))


if __name__ == "__main__":
    main()
