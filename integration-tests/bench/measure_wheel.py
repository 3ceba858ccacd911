"""Measures the size of a wheel, and the time until a new cluster of that wheel has acknowledged its first record.

Each of 15 rounds starts a `Cluster` below `TMPDIR`, creates a topic with `min.insync.replicas=3`, and sends one
record with `acks=all`. The time counts from before the format of the folders until the console producer has ended.
Unlike `--temporary`, these nodes sync their files.
"""

import argparse
import statistics
import subprocess
import sys
import tempfile
import time
import venv
from pathlib import Path

MAX_WHEEL_MB = 25
MAX_FIRST_RECORD_MS = 1000


def install(wheel: Path, folder: Path) -> None:
    """Installs the wheel into a new environment, from which this process then imports it."""
    venv.create(folder, with_pip=True)
    subprocess.run([folder / "bin/pip", "install", "--quiet", "--no-index", wheel], check=True)
    sys.path[:0] = map(str, folder.glob("lib/*/site-packages"))


def time_first_record() -> float:
    """Returns the milliseconds until all three members have a record."""
    from zookeeper_kafka import KAFKA_HOME, Cluster

    begun = time.monotonic()
    with Cluster() as cluster:
        cluster.create_topic("orders", settings={"min.insync.replicas": 3})
        target = ["--bootstrap-server", cluster.bootstrap_servers, "--topic", "orders"]
        producer = [str(KAFKA_HOME / "bin/kafka-console-producer.sh"), "--sync", "--request-required-acks", "all"]
        subprocess.run([*producer, *target], input=b"hello\n", stdout=subprocess.DEVNULL, check=True)
        elapsed = time.monotonic() - begun

        offsets = subprocess.check_output([KAFKA_HOME / "bin/kafka-get-offsets.sh", *target], text=True)
        if offsets.strip() != "orders:0:1":
            sys.exit(f"The cluster has not stored the record: its offsets are {offsets}")
    return elapsed * 1000


def print_row(metric: str, text: str, value: float, goal: int) -> None:
    verdict = "met" if value <= goal else "missed"
    print(f"| {metric} | {text} | at most {goal} | {verdict} |")


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench.sh wheel", description=__doc__)
    parser.add_argument("file", type=Path, help="a wheel for this machine, from scripts/package.sh wheel")
    parser.add_argument("--rounds", type=int, default=15, help="the number of clusters (15)")
    options = parser.parse_args()
    if not options.file.is_file():
        parser.error(f"{options.file} is not a file")
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")

    with tempfile.TemporaryDirectory() as folder:
        install(options.file, Path(folder))
        # The first round reads the programs from the disk.
        time_first_record()
        times = [time_first_record() for _ in range(options.rounds)]

    megabytes = options.file.stat().st_size / 1e6
    median = statistics.median(times)
    spread = f"{median:.0f} ({min(times):.0f}-{max(times):.0f})"
    print("| metric | ours | goal | |\n| --- | --- | --- | --- |")
    print_row("MB of the wheel", f"{megabytes:.1f}", megabytes, MAX_WHEEL_MB)
    print_row("ms until a new cluster of three has a record", spread, median, MAX_FIRST_RECORD_MS)


if __name__ == "__main__":
    main()
