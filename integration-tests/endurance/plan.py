"""Derives a plan of conditions and faults from a seed. The same seed gives the same plan.

- Conditions: syncs take up to 5 s. One disk or all disks stall for up to 25 s, with the servers' logs. Links have 20
  Mbit/s, or one has 2 Mbit/s. Packets are delayed by up to 200 ms, and up to 5 % are lost. Servers run for 10 to 50 %
  of the time. A bulk writer keeps 60 values of 100 KB in flight.
- Faults: servers are killed, paused, or restarted one after another. A machine loses the other machines, in one
  direction or both, or also its clients. A server that ends by itself is started again after 5 s.
"""

import dataclasses
import random

ROUNDS = 3
# The name of a plan for combined nodes is this text and a seed.
NODES_PREFIX = "nodes-"
NODES_ROUND_S = 16
# A step names its machine by a role, because the two sides elect different machines.
# "follower" does not lead the ensemble, and "broker" is not the controller.
ROLES = {"zookeeper": ["leader", "follower"], "broker": ["controller", "broker"]}
ANY_ROLE = ROLES["zookeeper"] + ROLES["broker"]
MACHINE_NAMES = {
    "leader": "the machine of ZooKeeper's leader",
    "follower": "the machine of a ZooKeeper follower",
    "controller": "the machine of the controller",
    "broker": "the machine of a broker that is not the controller",
    "all": "all machines",
}
SERVICE_NAMES = {"zookeeper": "ZooKeeper", "broker": "Kafka", "both": "both services"}
DESCRIPTIONS = {
    "sync": "each sync takes {amount:g} s on {machine}",
    "stall": "the disk stalls on {machine}",
    "narrow": "the link has {amount:g} Mbit/s on {machine}",
    "delay": "packets take {amount:g} ms longer on {machine}",
    "loss": "{amount:g} % of the packets are lost on {machine}",
    "throttle": "the servers run {amount:g} % of the time on {machine}",
    "bulk": "a bulk writer loads {service}",
    "kill": "kill {service} on {machine}",
    "pause": "pause {service} on {machine}",
    "cut": "cut {machine} from the other machines",
    "mute": "drop the packets from {machine} to the other machines",
    "unplug": "cut {machine} from the other machines and the clients",
    "rot": "old segments of two brokers are damaged",
    "power": "the broker loses power on {machine}",
    "roll": "restart {service} on one machine after another",
    "move": "move a partition's leader again and again under a busy Java producer, while packets take {amount:g} ms longer on {machine}",
}


@dataclasses.dataclass(frozen=True)
class Step:
    """A condition or a fault. It begins `at` seconds after its round, and is undone `seconds` later."""

    kind: str
    at: float
    seconds: float
    role: str = "all"
    amount: float = 0
    service: str = "both"

    def describe(self):
        return DESCRIPTIONS[self.kind].format(amount=self.amount, machine=MACHINE_NAMES[self.role], service=SERVICE_NAMES[self.service])

    def __str__(self):
        duration = f" for {self.seconds:g} s" if self.seconds else ""
        return f"at {self.at:g} s{duration}: {self.describe()}"


@dataclasses.dataclass(frozen=True)
class Plan:
    """Rounds of steps. Each round begins with a healthy cluster, and ends when the cluster has recovered."""

    name: str
    cores: int
    tick_ms: int
    rounds: list

    def has_damage(self):
        return any(step.kind == "rot" for steps in self.rounds for step in steps)

    def has_nodes(self):
        return self.name.startswith(NODES_PREFIX)

    def __str__(self):
        servers = "combined nodes" if self.has_nodes() else f"tickTime={self.tick_ms}"
        lines = [f"plan {self.name}: machines with {self.cores} cores, {servers}"]
        for number, steps in enumerate(self.rounds, 1):
            lines += [f"  round {number} {step}" for step in steps]
        return "\n".join(lines)


# No step of this plan costs a client of Apache's servers its session.
SHORT_PLAN = Plan(
    "short",
    cores=2,
    tick_ms=500,
    rounds=[
        [Step("sync", 0, 9, amount=0.4), Step("kill", 1, 8, "broker", service="broker")],
        [Step("narrow", 0, 16, amount=20), Step("bulk", 0, 16, service="zookeeper")],
        [Step("stall", 0, 10, "leader")],
    ],
)

# The slow machine holds the answers back, so the producer has requests in flight when the leader moves.
MOVES = [Step("move", 0, 30, "broker", 100, service="broker")]
MOVES_PLAN = Plan("moves", cores=2, tick_ms=2000, rounds=[MOVES])

# The cluster begins with a former version, and each server that starts again has the current one.
UPGRADE_PLAN = Plan(
    "upgrade",
    cores=2,
    tick_ms=500,
    rounds=[[Step("roll", 10, 0, service="broker")], [Step("roll", 2, 0, service="zookeeper")]],
)

# Apache's brokers repair nothing, so no seed draws these steps. In the mixed plan, the undamaged broker is Apache's.
DAMAGE_PLAN = Plan(
    "damage",
    cores=2,
    tick_ms=2000,
    rounds=[
        [Step("rot", 5, 20), Step("kill", 15, 2, "controller", service="broker")],
        [Step("rot", 0, 15), Step("power", 8, 2, "leader", service="broker")],
    ],
)
MIXED_DAMAGE_PLAN = dataclasses.replace(DAMAGE_PLAN, name="mixed-damage")

NAMED_PLANS = {plan.name: plan for plan in [SHORT_PLAN, MOVES_PLAN, UPGRADE_PLAN, DAMAGE_PLAN, MIXED_DAMAGE_PLAN]}

# failover.py lets each of these faults last until the other machines have taken over.
FAILOVER_PLAN = Plan(
    "failover",
    cores=4,
    tick_ms=500,
    rounds=[
        [Step("kill", 0, 0, "leader", service="zookeeper")],
        [Step("pause", 0, 0, "leader", service="zookeeper")],
        [Step("kill", 0, 0, "controller", service="broker")],
        [Step("unplug", 0, 0, "leader")],
    ],
)


def draw_conditions(rng, seconds):
    steps = []
    for kind in rng.sample(["sync", "stall", "narrow", "distance", "throttle", "bulk"], rng.choice([1, 2, 2, 3])):
        role = rng.choice(["all", "all", *ANY_ROLE])
        if kind == "sync":
            steps.append(Step(kind, 0, seconds, rng.choice(["all", role]), rng.choice([0.2, 0.4, 0.6, 1, 2, 3, 5])))
        elif kind == "stall":
            stall = rng.randint(3, 25)
            steps.append(Step(kind, rng.randint(0, seconds - stall), stall, role))
        elif kind == "narrow":
            steps.append(Step(kind, 0, seconds, *rng.choice([("all", 20), ("all", 20), ("follower", 2)])))
        elif kind == "distance":
            steps.append(Step("delay", 0, seconds, role, rng.choice([10, 50, 100, 200])))
            steps.append(Step("loss", 0, seconds, role, rng.choice([0.1, 1, 2, 5])))
        elif kind == "throttle":
            steps.append(Step(kind, 0, seconds, role, rng.choice([10, 25, 50])))
        else:
            steps.append(Step(kind, 0, seconds, service=rng.choice(["zookeeper", "zookeeper", "broker"])))
    kinds = {step.kind for step in steps}
    # A quick link would carry the bulk writer without any effect.
    if "bulk" in kinds and "narrow" not in kinds:
        steps.append(Step("narrow", 0, seconds, amount=20))
    return steps


def draw_faults(rng, seconds):
    def draw(kind, service="both"):
        at = rng.randint(2, 8)
        roles = ROLES.get(service, ANY_ROLE)
        return Step(kind, at, rng.randint(2, seconds - at), rng.choice([*roles, *roles, "all"]), service=service)

    kind = rng.choice(["none", "none", "kill", "kill", "kill", "pause", "link", "link", "roll", "two"])
    if kind == "none":
        return []
    if kind == "link":
        return [draw(rng.choice(["cut", "mute", "unplug"]))]
    if kind == "roll":
        return [Step(kind, 2, 0, service=rng.choice(list(ROLES)))]
    if kind == "two":
        return [draw(rng.choice(["kill", "pause"]), service) for service in ROLES]
    return [draw(kind, rng.choice(list(SERVICE_NAMES)))]


def draw_node_round(rng, kind):
    """Returns a fault of this kind, mostly on slow disks or links. All of it costs little processor time."""

    def draw(kind, service, roles):
        at = rng.randint(1, 4)
        return Step(kind, at, rng.randint(2, NODES_ROUND_S - at), rng.choice(roles), service=service)

    roles = [*ANY_ROLE, "leader", "all"]
    faults = {
        "kill node": [draw("kill", "both", roles)],
        "kill process": [draw("kill", rng.choice(list(ROLES)), roles)],
        "pause": [draw("pause", rng.choice(list(SERVICE_NAMES)), roles)],
        "link": [draw(rng.choice(["cut", "mute", "unplug"]), "both", roles)],
        "roll": [Step("roll", 2, 0)],
        # The quorum is lost for as long as these overlap.
        "two": [draw("kill", "both", ["leader"]), draw(rng.choice(["kill", "pause"]), "both", ["follower"])],
    }
    conditions = [
        [],
        [Step("sync", 0, NODES_ROUND_S, rng.choice(["all", *ANY_ROLE]), rng.choice([0.1, 0.2, 0.5, 1]))],
        [draw("stall", "both", roles)],
        [Step("delay", 0, NODES_ROUND_S, rng.choice(roles), rng.choice([10, 50, 100]))],
    ]
    return rng.choice(conditions) + faults[kind]


def make_node_plan(seed):
    """Each plan kills whole nodes in one of its rounds."""
    rng = random.Random(seed)
    kinds = ["kill node", *rng.sample(["kill process", "pause", "link", "roll", "two"], ROUNDS - 1)]
    rng.shuffle(kinds)
    rounds = [draw_node_round(rng, kind) for kind in kinds]
    # A node chooses its voter's tickTime itself.
    return Plan(f"{NODES_PREFIX}{seed}", cores=2, tick_ms=500, rounds=rounds)


def make_plan(name):
    """Returns the plan of a seed, or the plan with this name."""
    if name in NAMED_PLANS:
        return NAMED_PLANS[name]
    if str(name).startswith(NODES_PREFIX):
        return make_node_plan(int(name.removeprefix(NODES_PREFIX)))
    rng = random.Random(int(name))
    rounds = []
    for _ in range(ROUNDS):
        seconds = rng.randint(25, 35)
        rounds.append(draw_conditions(rng, seconds) + draw_faults(rng, seconds))
    return Plan(str(name), rng.choice([2, 4]), rng.choice([500, 2000]), [*rounds, MOVES])
