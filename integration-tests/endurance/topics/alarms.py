"""Lets Apache's brokers write logs as leaders and as followers. Our scrub must find nothing in them, and change no byte."""

import dataclasses
import pathlib
import random
from typing import Any

import cluster
from damage import list_segments
from machines import NUMBERS

from .site import Site
from .writers import CODECS, Configs, draw_configs

# This version has no AlterIsr yet. A leader of 2.7.0 commits nothing more after a controller of 3.9 has refused such a request.
OLDEST_PROTOCOL = ["inter.broker.protocol.version=2.7-IV1"]
# Only the scrub may have a reason to change a file.
NO_COMPACTION = ["log.cleaner.enable=false", "log.cleaner.delete.retention.ms=86400000"]


@dataclasses.dataclass
class File:
    path: pathlib.Path
    inode: int
    data: bytes

    def is_unchanged(self) -> bool:
        return self.path.exists() and self.path.stat().st_ino == self.inode and self.path.read_bytes() == self.data


def record_files(logs: pathlib.Path) -> list[File]:
    """Returns the segments and their indexes. A start may resize the offset and time indexes of an active segment."""
    paths = [*logs.glob("*/*.log"), *logs.glob("*/*.txnindex")]
    for folder in logs.iterdir():
        paths += [segment.with_suffix(suffix) for segment in list_segments(folder)[:-1] for suffix in (".index", ".timeindex")]
    return [File(path, path.stat().st_ino, path.read_bytes()) for path in paths if path.exists()]


def draw_odd_configs(rng: random.Random, count: int) -> Configs:
    configs = draw_configs(rng, count)
    for config in configs.values():
        config["compression.type"] = rng.choice(["producer", "producer", "uncompressed", *CODECS[1:]])
        config["message.timestamp.type"] = rng.choice(["CreateTime", "CreateTime", "LogAppendTime"])
        config["segment.bytes"] = rng.choice(["2000", "4000", "10000"])
        if "cleanup.policy" in config:
            config["cleanup.policy"] = rng.choice(["compact", "compact,delete"])
    return configs


def write_history(site: Site, rng: random.Random, configs: Configs) -> None:
    """Lets each broker catch up as a follower, which appends many batches at once, and then lead."""
    deletable = [topic for topic, config in configs.items() if config.get("cleanup.policy") != "compact"]
    site.write(6)
    for machine in rng.sample(NUMBERS, len(NUMBERS)):
        site.stop(machine)
        site.write(8)
        # Each step has written at least one record to each topic.
        topics = rng.sample(deletable, 1 + len(deletable) // 4)
        rows = [{"topic": topic, "partition": 0, "offset": rng.randrange(site.workload.steps)} for topic in topics]
        site.replicas.run_with_rows("delete-records", ["--offset-json-file"], rows)

        site.start(machine)
        site.await_sync()
        if unready := site.replicas.move_leaders(machine):
            raise cluster.Unhealthy(f"broker {machine} does not lead {unready}")
        site.write(5)

    site.workload.finish()
    site.replicas.await_markers()


def run_plan(folder: pathlib.Path, order: dict[str, Any]) -> dict[str, Any]:
    rng = random.Random(order["seed"])
    configs = draw_odd_configs(rng, order["topics"])
    site = Site(folder, order, configs, OLDEST_PROTOCOL, has_odd_times=True)
    write_history(site, rng, configs)

    files = []
    for machine in NUMBERS:
        site.stop(machine)
        logs = site.logs_of(machine)
        if not any(logs.glob("*/*.txnindex")) or "table-" not in (logs / "cleaner-offset-checkpoint").read_text():
            raise cluster.Unhealthy(f"broker {machine} has no aborted transaction, or has not compacted")
        files += record_files(logs)

    for machine in NUMBERS:
        server = site.servers["broker", machine]
        server.command = site.machines.command_on(machine, [*order["servers"]["broker"], server.command[-1]])
        site.start(machine, *NO_COMPACTION)
    site.await_sync()

    scrub = site.replicas.run_tool("log-dirs", "--scrub")
    print(scrub.stdout, flush=True)
    changed = [f"{file.path.relative_to(folder)} has changed" for file in files if not file.is_unchanged()]
    complaints = changed[:20] + site.list_crashes()
    if scrub.returncode or "has repaired" in scrub.stdout:
        complaints.append(f"the scrub has found damage: {scrub.stdout[-500:]}")
    return {"complaints": complaints, "summary": f"{len(files) - len(changed)} of {len(files)} files are unchanged after the scrub"}
