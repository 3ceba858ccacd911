"""Operations on servers, and the accidents of docs/reference/recovery.md with their remedies. The clients and the other lanes continue."""

import contextlib
import json
import re
import shutil
import signal
import subprocess
import time

from kazoo.exceptions import NoNodeError

import cluster
from machines import NUMBERS

from . import backups, probes, recovery, settings
from .site import MACHINES, OPERATION_WAIT_S, SPARE, SUPERUSER, CommandFailed, find_difference, member_line, require, wait_for

YEAR_S = 365 * 86_400
CHECKPOINT_WAIT_S = 3


def stop_somehow(site, rng, server):
    site.stop(server, ending=rng.choice([signal.SIGTERM, signal.SIGKILL]))


def copy_disks(site, server, disks):
    """Returns an image of each disk of a running server."""
    site.log(f"copy the disks of {server.name}")
    server.set_paused("copy", True)
    wait_for(lambda: not server.is_halted() and f"{server.name} does not pause")
    images = {disk: shutil.copytree(disk, site.new_path(disk.name)) for disk in disks}
    server.set_paused("copy", False)
    return images


def put_back(site, images):
    for disk, image in images.items():
        if disk.exists():
            site.move_away(disk)
        site.log(f"mv {image} {disk}")
        image.rename(disk)


def require_refusal(site, server, message):
    ended = subprocess.run(server.command, cwd=server.log.parent, capture_output=True, text=True, timeout=OPERATION_WAIT_S)
    output = ended.stdout + ended.stderr
    site.log(f"status {ended.returncode} of {server.name}\n{output}")
    require((ended.returncode <= 0 or message not in output) and f"{server.name} has not refused to start with: {message}")


def await_broker(site, machine):
    wait_for(lambda: not probes.ask_view(machine) and f"the broker of machine {machine} does not answer")


def give_up_logs(site):
    """Of two replicas in sync, the intact one is no majority. Its partition waits until the operator declares the other log lost."""
    topics = site.view().topics
    waiting = [(topic, number) for topic in topics for number, state in topics[topic].items() if state.leader < 0]
    for (topic, number), state in read_states(site, waiting).items():
        reports = state.get("log_reports")
        if reports and not state["isr"] and len(reports["last_isr"]) <= 2:
            logs = {log["broker"]: log["log"] for log in reports["logs"]}
            if "missing" in logs.values() and logs.keys() >= set(reports["last_isr"]):
                recovery.accept_loss(site, topic, number)


def read_states(site, partitions):
    def read(client):
        states = {}
        for topic, number in partitions:
            # Another lane may have deleted the topic.
            with contextlib.suppress(NoNodeError):
                states[topic, number] = json.loads(client.get(f"/brokers/topics/{topic}/partitions/{number}/state")[0])
        return states

    return backups.with_session(site, read) if partitions else {}


def remove_leftovers(site, machine):
    """Removes the unassigned folders of the topics that the operator deletes, as the failure of a backup would advise.

    An older disk brings such folders back. As Apache's, a broker also keeps a replica that was reassigned during its absence.
    """

    def find_leftovers():
        folders = [folder for topic in ["jobs", "notes*", "restored*"] for folder in site.find_folders(f"{topic}-[0-9]", [machine])]
        states = {f"{topic}-{number}": state for topic, partitions in site.view().topics.items() for number, state in partitions.items()}
        return [folder for folder in folders if folder.name not in states or site.ids[machine] not in states[folder.name].replicas]

    def remove():
        for folder in find_leftovers():
            recovery.remove_copy(site, folder.name.rpartition("-")[0], folder)
        return (left := find_leftovers()) and f"kafka-recover.sh does not remove {left}"

    wait_for(remove)


def start_on_other_disks(site, machine, are_logs_lost=False):
    """Starts a broker whose disks are of another time, and follows the manual where its log asks for that."""
    server, (first, second) = site.brokers[machine], site.disks_of(machine)
    for folder in first.glob("*-[0-9]"):
        if (second / folder.name).exists():
            site.move_away(min(folder, second / folder.name, key=lambda one: sum(file.stat().st_size for file in one.glob("*.log"))))
    refused = set()
    with server.log.open() as log:

        def apply_remedies():
            if are_logs_lost:
                give_up_logs(site)
            lines = [line for line in log.readlines() if "refuses the replica" in line]
            refused.update(number for line in lines for number in re.findall(r"\bjobs-(\d+)", line))
            refused.difference_update([number for number in refused if recovery.accept_loss(site, "jobs", number)])

        log.read()
        site.start(server)
        site.await_health(apply_remedies)


def reconfig(site, rng):
    """Lets the spare server take the place of a member, and gives that place back."""
    members, replaced = set(NUMBERS), rng.choice(NUMBERS)

    def change(machine):
        words = f"-remove {machine}" if machine not in members else f"-add {member_line(machine)}"
        site.zk_cli(lines=[f"addauth digest {SUPERUSER}", f"reconfig {words}"], statuses=(0, 1))
        listed = set(map(int, re.findall(r"^server\.(\d)=.*participant", site.zk_cli("config"), re.M)))
        if problem := find_difference("members", listed, members):
            raise CommandFailed(problem)

    site.install_zookeeper(SPARE)
    site.start_members([SPARE])
    for machine in [SPARE, replaced, replaced, SPARE]:
        members ^= {machine}
        site.repeat(lambda machine=machine: change(machine))
        wait_for(lambda: cluster.find_ensemble_problem(sorted(members)))
    site.stop(site.zookeepers[SPARE])


def change_broker_id(site, rng):
    machine = rng.choice(MACHINES)
    former = site.ids[machine]
    site.stop(site.brokers[machine])
    site.ids[machine] += 10
    site.configure_broker(machine, f"broker.id.former={former}")
    site.start(site.brokers[machine])
    site.await_health()
    with site.settings_lock:
        wait_for(lambda: settings.find_setting_problem(site, ("brokers", machine)))


def restart_broker(site, rng):
    server = site.brokers[rng.choice(MACHINES)]
    stop_somehow(site, rng, server)
    time.sleep(rng.uniform(0, 4))
    site.start(server)


def draw_disks(site, rng):
    machine = rng.choice(MACHINES)
    return machine, site.brokers[machine], rng.sample(site.disks_of(machine), rng.randint(1, 2))


def empty_disk(site, rng):
    _, server, disks = draw_disks(site, rng)
    stop_somehow(site, rng, server)
    for disk in disks:
        site.move_away(disk)
    site.start(server)


def use_older_disk(site, rng):
    machine, server, disks = draw_disks(site, rng)
    images = copy_disks(site, server, disks)
    time.sleep(rng.uniform(2, 8))
    stop_somehow(site, rng, server)
    put_back(site, images)
    forget_boot(disks)
    start_on_other_disks(site, machine)


def start_without_disk(site, rng):
    machine, server, disks = draw_disks(site, rng)
    stop_somehow(site, rng, server)
    images = {disk: site.move_away(disk) for disk in disks}
    for _ in range(rng.randint(1, 2)):
        site.start(server)
        await_broker(site, machine)
        time.sleep(rng.uniform(0, 3))
        site.stop(server)
    put_back(site, images)
    start_on_other_disks(site, machine)


def lose_partition_folder(site, rng):
    machine = rng.choice([machine for machine in MACHINES if site.find_folders("*-[0-9]", [machine])])
    stop_somehow(site, rng, site.brokers[machine])
    folders = site.find_folders("*-[0-9]", [machine])
    for folder in rng.sample(folders, min(2, len(folders))):
        site.move_away(folder)
    site.start(site.brokers[machine])


def swap_disks(site, rng):
    machines = rng.sample(MACHINES, 2)
    servers, (ones, others) = [site.brokers[machine] for machine in machines], map(site.disks_of, machines)

    def swap():
        put_back(site, dict(zip(others + ones, [site.move_away(disk) for disk in ones + others])))

    site.stop(*servers)
    # A broker takes log directories without partitions for its own.
    refusing = [server for server, other in zip(servers, reversed(machines)) if site.find_folders("*-[0-9]", [other])]
    swap()
    for server in refusing:
        require_refusal(site, server, "doesn't match stored broker.id")
    swap()
    site.start(*servers)


def damage_settings(site, rng):
    entity = "topics", rng.choice(settings.LASTING_TOPICS)
    with site.settings_lock:
        site.zk_cli("set", "/config/" + "/".join(entity), "retention.ms=1")
        restart_broker(site, rng)
        site.await_health()
        settings.store(site, entity, {"retention.ms": -1, "retention.bytes": -1} | site.settings[entity])
        wait_for(lambda: settings.find_setting_problem(site, entity))


def set_clock_ahead(site, rng):
    machine = rng.choice(MACHINES)
    site.set_clock(machine, YEAR_S)
    time.sleep(4)
    site.set_clock(machine, 0)


def replace_zookeeper_card(site, rng):
    machine = rng.choice(NUMBERS)
    server = site.zookeepers[machine]
    images = copy_disks(site, server, site.zookeeper_disks_of(machine))
    time.sleep(rng.uniform(1, 4))
    stop_somehow(site, rng, server)
    wait_for(lambda: cluster.find_ensemble_problem(set(NUMBERS) - {machine}))
    if rng.random() < 0.5:
        site.install_zookeeper(machine)
    else:
        put_back(site, images)
    site.start(server)


def start_zookeeper_without_disk(site, rng):
    """A member refuses to start without its dataDir. Without its dataLogDir it gets the leader's data, and again when that disk is back."""
    machine = rng.choice(NUMBERS)
    server = site.zookeepers[machine]
    data, log = site.zookeeper_disks_of(machine)
    disk = rng.choice([data, log])
    stop_somehow(site, rng, server)
    image = site.move_away(disk)
    disk.mkdir()

    if disk == data:
        require_refusal(site, server, "myid file is missing")
    else:
        site.start_members([machine])
        site.stop(server)

    put_back(site, {disk: image})
    site.start(server)


def forget_boot(disks):
    """The machines share the host's boot. Without these files a broker starts as after a new one."""
    for disk in disks:
        for name in [".boot-id", ".zookeeper-session"]:
            (disk / name).unlink(missing_ok=True)


def cut_power(site, rng):
    """All machines stop at once, and one returns with a new card or an older copy. The others keep all that they have written."""
    dead, servers = rng.choice(NUMBERS), [*site.brokers.values(), *site.members()]
    # As on Apache's brokers, a deletion of records survives a power cut only after the next checkpoint.
    with site.deletion_lock:
        time.sleep(CHECKPOINT_WAIT_S)
        images = copy_disks(site, site.brokers[dead], site.disks_of(dead))
        images |= copy_disks(site, site.zookeepers[dead], site.zookeeper_disks_of(dead))
        time.sleep(rng.uniform(1, 4))
        for server in servers:
            server.set_paused("power", True)
    for server in servers:
        site.stop(server, ending=signal.SIGKILL)
        server.set_paused("power", False)
    if rng.random() < 0.5:
        put_back(site, images)
    else:
        site.install_zookeeper(dead)
        for disk in site.disks_of(dead):
            site.move_away(disk)
    forget_boot(disk for machine in MACHINES for disk in site.disks_of(machine))
    site.start_members(set(NUMBERS) - {dead})
    site.start(site.zookeepers[dead], *(site.brokers[machine] for machine in MACHINES if machine != dead))
    start_on_other_disks(site, dead, are_logs_lost=True)
