"""Creates the machines, each with a network namespace, a link to the switch and a memory card.

The caller is in namespaces of its own. It is the clients' host, and everything here ends with it.
"""

import fcntl
import json
import os
import pathlib
import struct
import subprocess
import sys

NUMBERS = [1, 2, 3]
CLIENT_HOST = 9
# No plan damages this machine's card, so each record keeps an intact copy. In a mixed cluster it has Apache's broker.
SPARED_MACHINE = 2
# These get the names of the namespaces, and the servers' entries for jps. Only the caller's mount namespace sees the files.
PRIVATE_FOLDERS = ["/run", "/tmp/hsperfdata_root"]
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x1, 0x1000
# The offsets in `struct state` of card.c.
CARD_FIELDS = {"sync_ms": 0, "is_stalled": 4, "used_percent": 24}
BAD_SECTOR_FIELD, CARD_STATE_BYTES = 8, 32


def address_of(host):
    return f"10.47.0.{host}"


def enter(host):
    """Returns the words that run a command in the network of a host."""
    return [] if host == CLIENT_HOST else ["nsenter", f"--net=/run/netns/machine{host}"]


def plug_in(host):
    """Gives a host its network device, and returns the switch's end of it."""
    name, device = f"link{host}", os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI))
    if host != CLIENT_HOST:
        subprocess.run(["ip", "netns", "add", f"machine{host}"], check=True)
        subprocess.run(["ip", "link", "set", name, "netns", f"machine{host}"], check=True)
    script = f"""
        ip link set lo up
        ip address add {address_of(host)}/24 dev {name}
        ip link set {name} txqueuelen 5000 up
        # Every kernel has this algorithm, so the host's default does not change the results.
        echo reno > /proc/sys/net/ipv4/tcp_congestion_control
    """
    subprocess.run([*enter(host), "sh", "-ec", script], check=True)
    return device


class Machines:
    def __init__(self, folder, card_library, cores, numbers=NUMBERS):
        self.folder, self.card_library, self.cores = folder, card_library, cores
        for private in filter(os.path.isdir, PRIVATE_FOLDERS):
            subprocess.run(["mount", "-n", "-t", "tmpfs", "-o", "mode=755", "tmpfs", private], check=True)
        self.connect(numbers)
        for machine in numbers:
            self.card_of(machine).mkdir()
            self.card_state_of(machine).write_bytes(bytes(CARD_STATE_BYTES))
            self.clock_of(machine).write_bytes(bytes(4))

    def connect(self, numbers):
        devices = {host: plug_in(host) for host in [*numbers, CLIENT_HOST]}
        command = [sys.executable, pathlib.Path(__file__).with_name("switch.py")]
        command += [f"{host}:{device}" for host, device in devices.items()]
        self.switch = subprocess.Popen(command, stdin=subprocess.PIPE, bufsize=0, pass_fds=devices.values())

    def card_of(self, machine):
        """Returns the folder for a machine's data and logs."""
        return self.folder / f"machine{machine}"

    def card_state_of(self, machine):
        return pathlib.Path(f"/run/card{machine}")

    def clock_of(self, machine: int) -> pathlib.Path:
        return pathlib.Path(f"/run/clock{machine}")

    def command_on(self, machine, command):
        variables = {
            "LD_PRELOAD": self.card_library,
            "CARD_FOLDER": self.card_of(machine),
            "CARD_STATE": self.card_state_of(machine),
            "CARD_CORES": self.cores,
            "CLOCK_STATE": self.clock_of(machine),
        }
        return [*enter(machine), "env", *(f"{name}={value}" for name, value in variables.items()), *command]

    def set_card(self, machine, field, value):
        with self.card_state_of(machine).open("r+b") as state:
            state.seek(CARD_FIELDS[field])
            state.write(struct.pack("i", round(value)))

    def set_clock(self, machine: int, ahead_s: int) -> None:
        """Takes effect if clock.c is among the preloaded libraries."""
        with self.clock_of(machine).open("r+b") as state:
            state.write(struct.pack("i", ahead_s))

    def set_unreadable(self, machine, inode, position):
        """Makes one sector of a file unreadable, in place of the former one."""
        with self.card_state_of(machine).open("r+b") as state:
            state.seek(BAD_SECTOR_FIELD)
            state.write(struct.pack("Qq", inode, position))

    def set_link(self, host, field, value):
        self.switch.stdin.write(json.dumps([host, field, value]).encode() + b"\n")


class BridgedMachines(Machines):
    """Machines whose links have no faults. The kernel carries their packets, also while a busy host would starve the switch."""

    def connect(self, numbers):
        lines = [f"ip link add link{CLIENT_HOST} address 02:00:00:00:00:09 type bridge"]
        for machine in numbers:
            lines += [
                f"ip netns add machine{machine}",
                f"ip link add port{machine} type veth peer name link{machine} netns machine{machine}",
                f"ip link set port{machine} master link{CLIENT_HOST} up",
            ]
        for host in [*numbers, CLIENT_HOST]:
            steps = ["link set lo up", f"address add {address_of(host)}/16 dev link{host}", f"link set link{host} up"]
            lines += [" ".join([*enter(host), "ip", step]) for step in steps]
        subprocess.run(["sh", "-ec", "\n".join(lines)], check=True)
