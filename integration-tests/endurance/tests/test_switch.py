"""The switch gives packets the rate, delay, loss and cuts of their links."""

import unittest

from switch import MAX_QUEUE_S, Link, route


def packet_to(host, size=1250):
    return bytes([0x45, *bytes(18), host]).ljust(size, b"\0")


class Links(unittest.TestCase):
    def test_narrow_link_spaces_packets_and_drops_a_long_queue(self):
        links = {1: Link(mbit=10), 2: Link()}
        arrivals = [routed[1] for _ in range(200) if (routed := route(links, 1, packet_to(2), 0))]
        self.assertAlmostEqual(arrivals[9], 0.01)
        self.assertAlmostEqual(arrivals[-1], MAX_QUEUE_S, delta=0.002)
        self.assertAlmostEqual(route(links, 2, packet_to(1), 0)[1], 0.001)

    def test_delays_of_both_links_add_up(self):
        self.assertEqual(route({1: Link(delay_ms=250), 2: Link(delay_ms=500)}, 1, packet_to(2), 7), (2, 7.75))

    def test_loss_applies_to_both_directions(self):
        links = {1: Link(loss_percent=100), 2: Link()}
        self.assertEqual([route(links, 1, packet_to(2), 0), route(links, 2, packet_to(1), 0)], [None, None])

    def test_cut_has_a_direction(self):
        links = {1: Link(unreachable=[2]), 2: Link()}
        self.assertEqual([route(links, 1, packet_to(2), 0), route(links, 2, packet_to(1), 0)], [None, (1, 0)])
