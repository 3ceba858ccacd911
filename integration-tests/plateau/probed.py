"""Starts the six servers with short timers and with probe.c, lets their time pass, and measures them."""

import ctypes
import mmap
import os
import pathlib
import re
import subprocess
import urllib.request

import cluster
from machines import NUMBERS, address_of

METRICS_PORTS = {"zookeeper": 7000, "broker": 7071}
PAGE_PORTS = {"zookeeper": 8080, "broker": 7071}
WAIT_S = 120
# The timeouts between the servers outlast the skipped time. A new leader, controller or session would drop leaked state.
DAY_MS = 86_400_000
# By default, glibc keeps 64 MiB of addresses and a stack for each thread of the busiest moment so far.
TUNABLES = "glibc.malloc.arena_max=1:glibc.pthread.stack_cache_size=0"


def zookeeper_settings(data, machine):
    return {
        "dataDir": data,
        "clientPort": cluster.ZOOKEEPER_PORT,
        "clientPortAddress": address_of(machine),
        **{f"server.{member}": f"{address_of(member)}:2888:3888" for member in NUMBERS},
        "admin.serverAddress": f"127.0.0.{machine}",
        "metricsProvider.className": "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
        "metricsProvider.httpHost": f"127.0.0.{machine}",
        "maxClientCnxns": 0,
        "extendedTypesEnabled": "true",
        "tickTime": 500,
        "initLimit": DAY_MS // 500,
        "syncLimit": DAY_MS // 500,
        "maxSessionTimeout": DAY_MS,
        # One server takes no snapshot, like that of a small cluster. A snapshot can free what purges have left.
        "snapCount": 10**9 if machine == 1 else 200,
        "preAllocSize": 64,
        "autopurge.purgeInterval": "500ms",
    }


def broker_settings(data, machine):
    timeouts = ["zookeeper.session.timeout.ms", "replica.lag.time.max.ms", "connections.max.idle.ms", "request.timeout.ms"]
    timeouts += ["replica.socket.timeout.ms", "controller.socket.timeout.ms"]
    timers = ["log.retention.check.interval.ms", "log.cleaner.backoff.ms", "log.segment.delete.delay.ms"]
    timers += ["offsets.retention.check.interval.ms", "producer.id.expiration.check.interval.ms"]
    timers += ["transaction.remove.expired.transaction.cleanup.interval.ms"]
    timers += ["transaction.abort.timed.out.transaction.cleanup.interval.ms"]
    lifetimes = ["log.retention.ms", "log.roll.ms", "log.cleaner.delete.retention.ms"]
    lifetimes += ["producer.id.expiration.ms", "transactional.id.expiration.ms"]
    return {
        **dict(line.split("=") for line in cluster.broker_settings(f"{data}/a,{data}/b", machine)),
        **dict.fromkeys(timeouts, DAY_MS),
        **dict.fromkeys(timers, 500),
        **dict.fromkeys(lifetimes, 300_000),
        **{f"group.{kind}.{bound}heartbeat.interval.ms": 500 for kind in ["consumer", "share"] for bound in ["", "min."]},
        "offsets.retention.minutes": 5,
        "log.cleaner.min.cleanable.ratio": 0.01,
        "failover.lease.ms": -1,
        "replica.fetch.backoff.ms": 100,
        # An abandoned fetch session ends only when another one needs its slot.
        "max.incremental.fetch.session.cache.slots": 20,
        "authorizer.class.name": "kafka.security.authorizer.AclAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
        "metrics.http.host": f"127.0.0.{machine}",
        "metrics.http.port": METRICS_PORTS["broker"],
    }


def share_number(path):
    """Creates a file with one number of probe.c, and returns that number."""
    path.write_bytes(bytes(ctypes.c_long()))
    with path.open("r+b") as file:
        return ctypes.c_long.from_buffer(mmap.mmap(file.fileno(), 0))


# It ignores the proxies of the environment.
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def read_page(machine, port, path):
    with HTTP.open(f"http://127.0.0.{machine}:{port}{path}", timeout=WAIT_S) as answer:
        return answer.read().decode()


class ProbedServer:
    """A server that is never started again, because a restart would hide its growth."""

    def __init__(self, folder, service, machine, program, probe):
        self.service, self.machine, self.name = service, machine, f"{service}-{machine}"
        home = folder / self.name
        self.data = home / "data"
        self.data.mkdir(parents=True)
        if service == "zookeeper":
            (self.data / "myid").write_text(f"{machine}\n")
        settings = (zookeeper_settings if service == "zookeeper" else broker_settings)(self.data, machine)
        (home / "settings").write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        self.heap_bytes = share_number(home / "heap")
        variables = os.environ | {"LD_PRELOAD": probe, "PROBE_CLOCK": folder / "clock", "PROBE_HEAP": home / "heap"}
        variables["GLIBC_TUNABLES"] = TUNABLES
        with (home / "log").open("wb") as log:
            self.process = subprocess.Popen(
                [program, home / "settings"], cwd=home, env=variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def list_series(self):
        lines = read_page(self.machine, METRICS_PORTS[self.service], "/metrics").splitlines()
        return [line.rpartition(" ")[0] for line in lines if line and not line.startswith("#")]

    def list_files(self):
        paths = [f"{parent}/{name}" for parent, folders, files in os.walk(self.data) for name in folders + files]
        return [path.removeprefix(f"{self.data}/") for path in paths]

    def measure_process(self):
        if not self.heap_bytes.value:
            raise cluster.Unhealthy(f"{self.name} has not loaded probe.c, which needs a program that is linked to glibc")
        process = pathlib.Path(f"/proc/{self.process.pid}")
        status = {key: int(value) for key, value in re.findall(r"(\w+):\s+(\d+)", (process / "status").read_text())}
        return {
            "heap KiB": self.heap_bytes.value // 1024,
            "resident KiB": status["RssAnon"] + status.get("VmSwap", 0),
            "address space KiB": status["VmSize"],
            "threads": status["Threads"],
            "descriptors": len(os.listdir(process / "fd")),
        }


def start_servers(folder, probe, zookeeper, broker):
    """Starts a healthy cluster in the caller's own network namespace."""
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for machine in NUMBERS:
        subprocess.run(["ip", "address", "add", address_of(machine), "dev", "lo"], check=True)
    servers = [ProbedServer(folder, "zookeeper", machine, zookeeper, probe) for machine in NUMBERS]
    cluster.wait_for(cluster.find_ensemble_problem, WAIT_S)
    servers += [ProbedServer(folder, "broker", machine, broker, probe) for machine in NUMBERS]
    cluster.wait_for(lambda: cluster.find_broker_problem(topics=[]), WAIT_S)
    cluster.create_topics()
    cluster.wait_for(cluster.find_broker_problem, WAIT_S)
    return servers
