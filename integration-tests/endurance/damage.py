"""Damages the brokers' old segments while clients work, and checks that the brokers restore each of them."""

import dataclasses
import pathlib
import random
import struct
import threading
import time

import cluster
from machines import NUMBERS, SPARED_MACHINE

BROKER_SETTINGS = ["log.segment.bytes=5000", "log.scrub.interval.ms=1000"]
DAMAGE_INTERVAL_S = 0.5
# On a slow machine the clients fill segments late, so a round lasts until it has had this much damage.
MIN_WOUNDS_PER_ROUND, MAX_ROUND_S = 16, 240
SECTOR_BYTES = 4096
# The first byte of each field of a batch's header, and of its first record.
FIELD_STARTS = [0, 8, 12, 16, 17, 21, 23, 27, 35, 43, 51, 53, 57, 61, 68]
KINDS = ["flip", "zeros", "flip", "unreadable", "flip", "lost", "flip", "oldest lost"]


@dataclasses.dataclass
class Wound:
    kind: str
    segment: pathlib.Path
    inode: int
    original: bytes

    def is_healed(self):
        """Returns whether the replica has the original bytes again, in files that the card can read."""
        try:
            segments = list_segments(self.segment.parent)
            if self.kind == "unreadable" and any(segment.stat().st_ino == self.inode for segment in segments):
                return False
            return self.original in b"".join(segment.read_bytes() for segment in segments)
        except FileNotFoundError:
            return False


def list_segments(folder):
    return sorted(folder.glob("*.log"))


def list_batches(data):
    """Returns the position and the base offset of each batch."""
    batches, position = [], 0
    while position + 12 <= len(data):
        offset, size = struct.unpack_from(">qi", data, position)
        batches.append((position, offset))
        position += 12 + max(size, 0)
    return batches


def overwrite(segment, position, data):
    with segment.open("r+b") as file:
        file.seek(position)
        file.write(data)


class Rot:
    def __init__(self, machines):
        self.machines, self.rng, self.lock = machines, random.Random(0), threading.Lock()
        self.wounds, self.flips, self.unreadable = [], 0, {}

    def list_folders(self, machine):
        logs = self.machines.card_of(machine) / "data/broker"
        return [logs / f"{topic}-{number}" for topic in cluster.CHECKED_TOPICS for number in range(len(cluster.REPLICAS))]

    def run(self, seconds):
        """Damages segments faster than the brokers find them, so that damage also comes during repairs."""
        start, former = time.monotonic(), len(self.wounds)
        while time.monotonic() < start + (seconds if len(self.wounds) >= former + MIN_WOUNDS_PER_ROUND else MAX_ROUND_S):
            with self.lock:
                self.damage_one(self.rng.choice([machine for machine in NUMBERS if machine != SPARED_MACHINE]))
            time.sleep(DAMAGE_INTERVAL_S)

    def damage_one(self, machine):
        kind = KINDS[len(self.wounds) % len(KINDS)]
        if kind == "unreadable" and machine in self.unreadable and not self.unreadable[machine].is_healed():
            return

        # The spared replica shows which bytes are right, and that it has closed them too.
        folder = self.rng.choice(self.list_folders(machine))
        spared = self.machines.card_of(SPARED_MACHINE) / "data/broker" / folder.name
        closed = list_segments(folder)[:-2]
        if not closed:
            return
        segment = closed[0] if kind == "oldest lost" else self.rng.choice(closed)
        try:
            wound = Wound(kind, segment, segment.stat().st_ino, segment.read_bytes())
            if wound.original and wound.original in b"".join(other.read_bytes() for other in list_segments(spared)[:-1]):
                self.inflict(machine, wound)
                self.wounds.append(wound)
        except FileNotFoundError:
            pass  # A repair is replacing the segment.

    def inflict(self, machine, wound):
        size = len(wound.original)
        if wound.kind == "flip":
            field = self.flips % (len(FIELD_STARTS) - 1)
            batch, _ = self.rng.choice(list_batches(wound.original))
            position = batch + self.rng.randrange(FIELD_STARTS[field], FIELD_STARTS[field + 1])
            overwrite(wound.segment, position, bytes([wound.original[position] ^ 1 << self.rng.randrange(8)]))
            self.flips += 1
        elif wound.kind == "zeros":
            position = self.rng.randrange(0, size, SECTOR_BYTES)
            overwrite(wound.segment, position, bytes(min(SECTOR_BYTES, size - position)))
        elif wound.kind == "unreadable":
            self.machines.set_unreadable(machine, wound.inode, self.rng.randrange(0, size, SECTOR_BYTES))
            self.unreadable[machine] = wound
        else:
            for file in wound.segment.parent.glob(f"{wound.segment.stem}.*"):
                file.unlink(missing_ok=True)

    def lose_unflushed(self, machine):
        """Changes a killed broker's files as a power cut may: an unflushed segment loses its end, and the later ones stay."""
        logs = self.machines.card_of(machine) / "data/broker"
        rows = [line.split() for line in (logs / "recovery-point-offset-checkpoint").read_text().splitlines()[2:]]
        flushed = {f"{topic}-{number}": int(offset) for topic, number, offset in rows}
        (logs / ".boot-id").unlink()
        with self.lock:
            for folder in self.list_folders(machine):
                for segment in list_segments(folder)[-2:-1]:
                    unflushed = [at for at, offset in list_batches(segment.read_bytes()) if offset >= flushed.get(folder.name, 0)]
                    if unflushed:
                        with segment.open("r+b") as file:
                            file.truncate(self.rng.choice(unflushed))

    def find_problem(self):
        wound = next((wound for wound in self.wounds if not wound.is_healed()), None)
        return wound and f"the damage '{wound.kind}' of {wound.segment} is not repaired"

    def finish(self):
        """Fails unless the plan has had each kind of damage, and a flipped bit in each field."""
        if self.flips < len(FIELD_STARTS) - 1:
            raise cluster.Unhealthy(f"the logs had closed segments for only {len(self.wounds)} damages")
        print(f"{len(self.wounds)} damaged segments were repaired", flush=True)
