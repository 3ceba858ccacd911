"""Operations that move replicas and leaders. A throttle makes many of them last while other lanes continue."""

import collections
import re
import time

import cluster

from . import audit
from .site import MACHINES, CommandFailed, find_difference, wait_for

TOPICS = [*audit.READERS, *cluster.INTERNAL_TOPICS]
THROTTLE_BYTES = 30_000
# A command waits this long for its effect before an accident or a new topic may explain that there is none.
PATIENCE_S = 6


class Attempt:
    """One try to reach a placement, from the cluster as it is now."""

    def __init__(self, site):
        self.site, self.began, self.ids = site, time.monotonic(), dict(site.ids)
        wait_for(lambda: self.read_topics() and "a topic of the clients is missing")

    def read_topics(self):
        self.shapes, self.topics = self.read_shapes(), self.site.view().topics
        return not all(self.topics.get(topic) and count for topic, (count, _) in self.shapes.items())

    def read_shapes(self):
        return {topic: (self.site.partition_counts.get(topic), self.site.created_at.get(topic)) for topic in TOPICS}

    def fail(self, problem):
        raise CommandFailed(f"{'the topics have changed: ' if self.read_shapes() != self.shapes else ''}{problem}")

    def run(self, tool, *arguments):
        try:
            # A command waits for a broker that has stopped, and a former id never returns.
            return self.site.kafka_once(tool, *arguments, is_outdated=lambda: self.site.ids != self.ids)
        except CommandFailed as failure:
            self.fail(failure)

    def await_effect(self, find_problem):
        since = time.monotonic()

        def look():
            problem = find_problem()
            if problem and time.monotonic() > since + PATIENCE_S:
                if self.site.was_disturbed(self.began) or self.read_shapes() != self.shapes:
                    self.fail(problem)
            return problem

        wait_for(look)

    def await_topics(self, topics, find_problem):
        """The function gets the partitions of one topic."""

        def look(view):
            return next((f"{topic}: {problem}" for topic in topics if (problem := find_problem(view.topics.get(topic, {})))), None)

        self.await_effect(lambda: self.site.find_in_views(look))

    def await_replicas(self, topic, number, *allowed):
        def find_problem(partitions):
            state = partitions.get(number)
            return None if state and state.replicas in allowed else f"partition {number} is {state}, and not on {allowed[0]}"

        self.await_topics([topic], find_problem)

    def begin(self, move, *options):
        self.file = ["--reassignment-json-file", self.site.write_json([move])]
        self.run("reassign-partitions", "--execute", "--additional", *self.file, *options)

    def verify(self):
        """Waits until the tool has seen the end of all moves, and has removed the throttles."""
        self.await_effect(lambda: "Clearing" not in (output := self.run("reassign-partitions", "--verify", *self.file)) and output)


def place(site, function):
    site.repeat(lambda: function(Attempt(site)), "^the topics have changed")


def draw_throttle(rng, option="--throttle"):
    return rng.choice([[], [option, THROTTLE_BYTES]])


def set_factor(attempt, topics, factor, *options):
    attempt.run("topics", "--alter", "--topic", "|".join(topics), "--replication-factor", factor, *options)
    attempt.await_topics(topics, lambda states: find_difference("factors", {len(state.replicas) for state in states.values()}, {factor}))


def change_factor(site, rng):
    topic, throttle = rng.choice(TOPICS), draw_throttle(rng)
    factor = rng.choice([2, 4]) if len(Attempt(site).topics[topic][0].replicas) == 3 else 3
    place(site, lambda attempt: set_factor(attempt, [topic], factor, *throttle))


def draw_partition(site, rng):
    """The topic that is created again always has its first partition."""
    topic = rng.choice([*TOPICS, "bulk"])
    return topic, 0 if topic == "jobs" else rng.randrange(site.partition_counts[topic])


def reassign(site, rng):
    (topic, number), machines, throttle = draw_partition(site, rng), rng.sample(MACHINES, 3), draw_throttle(rng)

    def move(attempt):
        replicas = [attempt.ids[machine] for machine in machines]
        attempt.begin({"topic": topic, "partition": number, "replicas": replicas}, *throttle)
        attempt.await_replicas(topic, number, replicas)
        attempt.verify()

    place(site, move)


def cancel_reassignment(site, rng):
    topic, number = rng.choice([("bulk", 0), draw_partition(site, rng)])
    former = site.machines_of(Attempt(site).topics[topic][number].replicas)
    target = sorted(rng.sample(MACHINES, len(MACHINES)), key=former.__contains__)[:3]

    def cancel(attempt):
        attempt.begin({"topic": topic, "partition": number, "replicas": [attempt.ids[machine] for machine in target]}, "--throttle", 5000)
        time.sleep(rng.uniform(0, 2))
        attempt.run("reassign-partitions", "--cancel", *attempt.file)
        # The move may have ended before. A cancelled one keeps the order of its target, as with Apache's controller.
        allowed = [set(former), set(target), set(site.machines_of(attempt.topics[topic][number].replicas)) if topic == "jobs" else None]
        attempt.await_topics([topic], lambda states: number in states and set(site.machines_of(states[number].replicas)) not in allowed and states)
        attempt.await_effect(lambda: f"{topic}-{number}" in (output := attempt.run("reassign-partitions", "--list")) and output)

    place(site, cancel)


def balance(site, rng):
    throttle = draw_throttle(rng)

    def find_imbalance(states):
        counts = collections.Counter(machine for state in states.values() for machine in site.machines_of(state.replicas))
        shares = [counts[machine] for machine in MACHINES]
        return max(shares) - min(shares) > 1 and f"the brokers have {shares} replicas"

    def even_out(attempt):
        attempt.run("reassign-partitions", "--balance", "--execute", *throttle)
        attempt.await_topics(TOPICS, find_imbalance)

    place(site, even_out)


def drain(site, rng):
    machine, throttle = rng.choice(MACHINES), draw_throttle(rng)

    def empty(attempt):
        if wide := [topic for topic in TOPICS if any(len(state.replicas) > 3 for state in attempt.topics[topic].values())]:
            set_factor(attempt, wide, 3)
        try:
            attempt.run("reassign-partitions", "--drain", attempt.ids[machine], "--execute", *throttle)
        except CommandFailed as failure:
            # The tool names the logs of topics that another lane creates or deletes, or that an older disk has brought back.
            if not re.search(r"logs that are not in the metadata: ((jobs|notes|restored)\d*-\d+\W+)+(and|Their)", str(failure)):
                raise
        attempt.await_topics(TOPICS, lambda states: [state for state in states.values() if machine in site.machines_of(state.replicas)])

    place(site, empty)


def move_between_disks(site, rng):
    (topic, number), throttle = draw_partition(site, rng), draw_throttle(rng, "--replica-alter-log-dirs-throttle")
    name, targets = f"{topic}-{number}", {}
    for machine in rng.sample(MACHINES, 3):
        targets[machine] = min(site.disks_of(machine), key=lambda disk: (disk / name).exists())

    def move(attempt):
        replicas = attempt.topics[topic][number].replicas
        machines = site.machines_of(replicas)
        disks = [str(targets.get(machine, "any")) for machine in machines]
        attempt.begin({"topic": topic, "partition": number, "replicas": replicas, "log_dirs": disks}, *throttle)
        moved = [machine for machine in machines if machine in targets]
        expected = [targets[machine] / name for machine in moved]
        attempt.await_effect(lambda: find_difference("folders", site.find_folders(name, moved), expected))
        attempt.verify()

    place(site, move)


def elect_leaders(site, rng):
    topic, number = draw_partition(site, rng)

    def elect(attempt):
        first, *others = attempt.topics[topic][number].replicas
        attempt.begin({"topic": topic, "partition": number, "replicas": [*others, first]})
        attempt.await_replicas(topic, number, [*others, first])
        attempt.run("leader-election", "--election-type", "preferred", "--topic", topic, "--partition", number)
        attempt.await_topics([topic], lambda states: number in states and find_difference("leader", states[number].leader, others[0]))

    place(site, elect)
