"""The episodes in which the owner acts. As in episodes.py, the caller starts what they have stopped."""

import functools
import shlex
import shutil
import signal
import struct
import subprocess

import cluster
from servers import Server

from .day import Day
from .judge import SETTLE_S
from .site import log, name_of
from .users import read_all

MONTH_S = 30 * 24 * 3600


def mistyped_name(day: Day) -> None:
    """The owner mistypes the host of a listener, and starts the broker again with the right one while the first still waits."""
    machine = day.choose_machine()
    day.stop_in_turn([machine], "broker")
    broker, file = day.site.servers["broker", machine], day.site.file_of("broker", machine)
    correct = file.read_text()
    host = name_of(machine) if day.plan.listens_by_name else ""
    file.write_text(correct.replace(f"\nlisteners=PLAINTEXT://{host}:", "\nlisteners=PLAINTEXT://mistyped:"))
    mistaken = Server(f"the mistyped {broker.name}", broker.command, broker.log, day.site.journal)
    mistaken.start()
    day.judge.await_warnings()

    file.write_text(correct)
    day.recover()
    mistaken.stop(signal.SIGTERM)


def removed_log(day: Day) -> None:
    """A cleaning job removes server.log. The lines about the next topic must reach a new one."""
    file = day.site.machines.card_of(day.choose_machine()) / "logs/server.log"
    file.unlink()
    day.users.create("homework")
    cluster.wait_for(lambda: None if file.exists() and file.stat().st_size else "server.log does not return", SETTLE_S)


def moved_folder(day: Day) -> None:
    """The owner renames the folder of a running ZooKeeper server, and later restarts it there. The writes in between must stay."""
    machine = day.rng.choice(day.plan.voters)
    former, file = day.site.data_dirs[machine], day.site.file_of("zookeeper", machine)
    moved = day.site.data_dirs[machine] = former.rename(former.with_name("moved"))
    day.judge.await_warnings()
    day.users.create("later")

    day.site.stop(machine, "zookeeper")
    if former.exists():
        day.judge.complain("ZooKeeper creates the folder again that the owner has moved")
    file.write_text(file.read_text().replace(str(former), str(moved)))
    day.recover()
    shell = day.site.run_line(machine, f"zkCli.sh -server {name_of(machine)}:2181 stat /brokers/topics/later")
    if shell.returncode:
        day.judge.complain("ZooKeeper has lost the topic that was created after the move")


def removed_folder(day: Day) -> None:
    """The owner removes the snapshots and logs of a member, and only then stops it."""
    machine = day.rng.choice(day.plan.voters)
    folder = day.site.data_dirs[machine] / "version-2"
    shutil.rmtree(folder)
    day.judge.await_warnings()
    day.judge.await_findings(machine)

    day.site.stop(machine, "zookeeper")
    if any(folder.glob("snapshot.*")):
        day.judge.complain("ZooKeeper stores the znodes again that the owner has removed")


def replaced_folder(day: Day) -> None:
    """The owner replaces the snapshots and logs of a member with an earlier copy, and only then stops it."""
    machine = day.rng.choice(day.plan.voters)
    folder, copy = day.site.data_dirs[machine] / "version-2", day.site.machines.card_of(machine) / "data/copy"
    subprocess.run(["cp", "-a", folder, copy], check=True)
    names = {path.name for path in copy.iterdir()}
    day.users.create("newer")
    shutil.rmtree(folder)
    copy.rename(folder)
    day.judge.await_warnings()
    day.judge.await_findings(machine)

    day.site.stop(machine, "zookeeper")
    if added := {path.name for path in folder.iterdir()} - names:
        day.judge.complain(f"ZooKeeper mixes {sorted(added)} into the restored folder")


def restored_backup(day: Day) -> None:
    """The owner restores a topic under another name, and writes on. A month later the backup must still pass its check."""
    folder = str(day.site.machines.card_of(1) / "data/backup")
    connection = ["--bootstrap-server", day.site.format_running_brokers()]
    day.site.run_tool(1, "backup", *connection, "--to", folder, "--topic", "orders").check_returncode()
    day.site.run_tool(1, "backup", *connection, "--from", folder, "--restore", "orders", "--as", "saved", "--execute").check_returncode()
    day.users.configs["saved"] = {}
    day.users.write(["saved"])
    if missing := set(day.users.records["orders"]) - {record.value() for record in read_all(["saved"])}:
        day.judge.complain(f"the restored topic lacks the records {sorted(missing)}")
    day.users.delete("saved")
    del day.users.configs["saved"]

    clock = day.site.folder / "later-clock"
    clock.write_bytes(struct.pack("i", MONTH_S))
    day.site.run_line(1, f"CLOCK_STATE={shlex.quote(str(clock))} kafka-backup.sh --from {shlex.quote(folder)} --verify").check_returncode()


def followed_advice(day: Day) -> None:
    """The owner pastes the commands that the doctor prints about replicas. Each must succeed, and clear its finding."""

    def find_remaining(sentence: str) -> str | None:
        is_found = any(one["sentence"] == sentence for one in day.judge.ask_doctor(1))
        return f"the doctor's command leaves the finding: {sentence}" if is_found else None

    for name in ["offsets", "one-copy", "min-all", "min-one"]:
        # Other advice begins with a condition, such as a third broker.
        advised = [one for one in day.judge.ask_doctor(1) if one["id"] == name and one["command"].startswith("kafka-")]
        for finding in advised[:1]:
            log(f"the owner runs {finding['command']}")
            if day.site.run_line(1, finding["command"]).returncode:
                raise cluster.Unhealthy(f"the doctor's command fails: {finding['command']}")
            cluster.wait_for(functools.partial(find_remaining, finding["sentence"]), SETTLE_S)
            day.await_health()
