"""Runs the tests that cargo has built, the clients' own suites and the short endurance plans. scripts/test.sh calls it.

Each process test has a process and a log of its own. Most of them wait for timeouts of the servers, so a further one starts
whenever a core is idle. Nothing is run again: a failure is final.
"""

import argparse
import dataclasses
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
# The suites, with their arguments for --all.
SUITES = {"kazoo": [], "c-client": [], "librdkafka": ["all"], "franz-go": ["all"], "go-zookeeper": [], "kafka-python": []}
# Time limits of one job.
LIMIT_S = 1200
LIMIT_OF_ALL_S = 4 * 3600
POLL_S = 0.05
# The time over which idle cores are measured.
SAMPLE_S = 0.4
# These tests share the images that their process builds.
ONE_PROCESS = "containers::"


@dataclasses.dataclass
class Job:
    stage: str
    name: str
    command: list
    folder: pathlib.Path
    process: subprocess.Popen = None
    started: float = 0
    ended: float = 0
    cpu: float = 0
    counts: tuple = (0, 0, 0)


def test_programs(messages):
    """Yields name, folder and path of each test program in cargo's JSON messages."""
    for line in messages.read_text().splitlines():
        message = json.loads(line) if line.startswith("{") else {}
        # The servers are among the executables too. Only the profile tells a test from them.
        if message.get("executable") and message["profile"]["test"]:
            yield message["target"]["name"], pathlib.Path(message["manifest_path"]).parent, message["executable"]


def list_tests(program, *options):
    listed = subprocess.run([program, "--list", "--format=terse", *options], check=True, capture_output=True, text=True)
    return [line.removesuffix(": test") for line in listed.stdout.splitlines() if line.endswith(": test")]


def find_jobs(options):
    jobs = []
    for suite, further in SUITES.items():
        command = [HERE / "suites" / suite / "run", *(further if options.all else [])]
        jobs.append(Job("clients", f"suites::{suite}", command, HERE.parent))
    jobs.append(Job("clients", "endurance::short_plan", [sys.executable, HERE / "endurance/run.py", "short"], HERE.parent))
    # No seed repeats the races between its lanes.
    if options.all:
        jobs.append(Job("clients", "endurance::operator", [sys.executable, HERE / "endurance/run.py", "--operator", "short"], HERE.parent))
    jobs.append(Job("unit", "endurance::units", [sys.executable, HERE / "endurance/tests/run.py"], HERE.parent))
    jobs.append(Job("unit", "plateau::units", [sys.executable, HERE / "plateau/tests/run.py"], HERE.parent))
    for name, folder, program in test_programs(options.messages):
        tests = list_tests(program)
        stage = {HERE / "process": "integration", HERE / "sim": "simulation"}.get(folder, "unit")
        if stage == "unit" or name == "sim":
            if tests:
                jobs.append(Job(stage, f"{folder.name}::{name}", [program, "--test-threads=2"], folder))
            continue
        left_out = [] if options.all else list_tests(program, "--ignored")
        groups = {}
        for test in tests:
            if test not in left_out:
                groups.setdefault(ONE_PROCESS if test.startswith(ONE_PROCESS) else test, []).append(test)
        for group, members in groups.items():
            command = [program, "--test-threads=1", "--include-ignored", "--exact", *members]
            jobs.append(Job(stage, f"{name}::{group}", command, folder))
    jobs = [job for job in jobs if job.stage in options.stages and re.search(options.match, job.name)]
    # A long job at the end would leave the cores idle.
    long = [line for line in (HERE / "long-tests.txt").read_text().splitlines() if line and not line.startswith("#")]
    return sorted(jobs, key=lambda job: long.index(job.name) if job.name in long else len(long))


class IdleCores:
    """Measures how many cores were idle lately. Work at a lower priority gives way, so it counts as idle."""

    def __init__(self):
        self.time, self.ticks = time.monotonic(), self.read()

    @staticmethod
    def read():
        cores = {f"cpu{number}" for number in os.sched_getaffinity(0)}
        rows = (line.split() for line in pathlib.Path("/proc/stat").read_text().splitlines())
        return sum(int(row[2]) + int(row[4]) for row in rows if row[0] in cores)

    def sample(self):
        """Returns the idle cores since the previous sample, or 0 if that was too recent."""
        now = time.monotonic()
        if now - self.time < SAMPLE_S:
            return 0
        ticks = self.read()
        idle = (ticks - self.ticks) / os.sysconf("SC_CLK_TCK") / (now - self.time)
        self.time, self.ticks = now, ticks
        return idle


def log_of(job, options):
    return options.logs / f"{job.name.replace('::', '.')}.log"


def start(job, options):
    with log_of(job, options).open("wb") as log:
        job.process = subprocess.Popen(
            job.command, cwd=job.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=os.setpgrp
        )
    job.started = time.monotonic()


def kill(job):
    try:
        os.killpg(job.process.pid, signal.SIGKILL)
    except ProcessLookupError:
        pass


def count_results(text):
    """Returns the passed, failed and skipped tests in a log of Rust's test harness or of a suite."""
    pattern = r"^(?:test result: \w+\. )?(\d+) passed[;,] (\d+) failed[;,] (\d+) (?:ignored|skipped)"
    # Maven leaves escape sequences without a line end.
    text = re.sub(r"\x1b\[[0-9;]*m", "", text)
    rows = [[int(number) for number in row] for row in re.findall(pattern, text, re.MULTILINE)]
    return tuple(sum(column) for column in zip([0, 0, 0], *rows))


def finish(job, options):
    """Reports a job if it has ended, and returns whether it has."""
    limit = LIMIT_OF_ALL_S if options.all else LIMIT_S
    is_late = time.monotonic() - job.started > limit
    if is_late:
        kill(job)
    pid, status, usage = os.wait4(job.process.pid, os.WNOHANG)
    if pid == 0:
        return False
    job.process.returncode = os.waitstatus_to_exitcode(status)
    job.ended, job.cpu = time.monotonic(), usage.ru_utime + usage.ru_stime
    kill(job)
    text = log_of(job, options).read_text(errors="replace")
    passed, failed, skipped = count_results(text)
    if job.process.returncode != 0 or passed + skipped == 0:
        failed = max(failed, 1)
    job.counts = (passed, failed, skipped)
    print(f"{'FAILED' if failed else 'ok':6} {job.ended - job.started:6.1f} s {job.cpu:6.1f} s of a core  {job.name}")
    if failed:
        print("\n".join(text.splitlines()[-200:]))
        print(f"{job.name} {f'took more than {limit} s' if is_late else 'failed'}; its log is {log_of(job, options)}")
    return True


def run(jobs, options):
    cores = len(os.sched_getaffinity(0))
    max_jobs = options.jobs or 6 * cores
    waiting, running, idle = list(jobs), [], IdleCores()
    try:
        while waiting or running:
            running = [job for job in running if not finish(job, options)]
            has_room = idle.sample() >= 0.5 or len(running) < (options.jobs or cores + 1)
            if waiting and has_room and len(running) < max_jobs:
                start(waiting[0], options)
                running.append(waiting.pop(0))
            else:
                time.sleep(POLL_S)
    finally:
        for job in running:
            kill(job)


def summarize(jobs, options):
    """Writes a row for each stage: name, seconds, seconds of a core, and the passed, failed and skipped tests."""
    with (options.logs / "stages").open("a") as stages:
        for stage in options.stages:
            own = [job for job in jobs if job.stage == stage]
            if own:
                seconds = max(job.ended for job in own) - min(job.started for job in own)
                counts = [sum(column) for column in zip(*(job.counts for job in own))]
                print(stage, round(seconds), round(sum(job.cpu for job in own)), *counts, file=stages)
    with (options.logs / "failed").open("a") as failed:
        failed.writelines(f"{job.name} ({log_of(job, options)})\n" for job in jobs if job.counts[1])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("messages", type=pathlib.Path, help="the output of cargo with --message-format=json")
    parser.add_argument("logs", type=pathlib.Path, help="the folder for logs")
    parser.add_argument("stages", nargs="+", choices=["unit", "simulation", "clients", "integration"])
    parser.add_argument("--all", action="store_true", help="also run the ignored tests")
    parser.add_argument("--match", default="", help="run only the jobs whose name has this pattern")
    parser.add_argument("--jobs", type=int, help="run this many jobs at a time, whatever the load")
    options = parser.parse_args()
    sys.stdout.reconfigure(line_buffering=True)
    for ending in (signal.SIGTERM, signal.SIGHUP, signal.SIGINT):
        signal.signal(ending, lambda number, _: sys.exit(128 + number))
    jobs = find_jobs(options)
    if not jobs:
        sys.exit("no test matches")
    run(jobs, options)
    summarize(jobs, options)
    sys.exit(any(job.counts[1] for job in jobs))


main()
