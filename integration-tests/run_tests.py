"""Runs the tests that cargo has built, the clients' own suites and the short endurance plans. scripts/test.sh calls it.

Each process test has a process and a log of its own. Most of them wait for timeouts of the servers, so a further one starts
whenever a core is idle. Simulations and lints have no time limits of their own, so they run at the lowest priority, and get
the time that the other jobs leave. Nothing is run again: a failure is final.

The basic part starts every job except the clients' suites and the slow tests of long-tests.txt. A test that asks the harness
for more than Rust and Python ends at once as deferred. The jobs that did run are recorded, and the extended part runs all
others. So each job belongs to exactly one part, and a new test needs no entry in any list.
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
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
# The suites, with their arguments for --all.
SUITES = {"kazoo": [], "c-client": [], "librdkafka": ["all"], "franz-go": ["all"], "go-zookeeper": [], "kafka-python": []}
# Time limits of one job.
LIMIT_S = 1200
LIMIT_OF_ALL_S = 4 * 3600
POLL_S = 0.05
COSTLIEST_JOBS = 10
LOWEST_PRIORITY = 19
# Without root, Linux accepts one change of a session's priority in this time.
AUTOGROUP_INTERVAL_S = 0.1
AUTOGROUP_ATTEMPTS = 10
CORES = os.sched_getaffinity(0)
# The time over which idle cores are measured.
SAMPLE_S = 0.4
# These tests share the images that their process builds.
ONE_PROCESS = "containers::"
# The line that the harness writes in `defer_to_extended_run`.
DEFERRED = re.compile(r"^DEFERRED: ", re.MULTILINE)
# The file in the folder of logs that names the jobs of the last basic run.
BASIC_RECORD = "basic.json"


@dataclasses.dataclass
class Job:
    stage: str
    name: str
    command: list
    folder: pathlib.Path
    # Whether it runs all unit tests of a crate. Those are never deferred.
    is_whole_program: bool = False
    is_deferred: bool = False
    runs_alone: bool = False
    is_timed: bool = False
    # Whether it is a stage of scripts/test.sh without tests. Only its exit status counts.
    is_lint: bool = False
    process: subprocess.Popen = None
    started: float = 0
    # The moment from which its time limit counts.
    limit_from: float = 0
    ended: float = 0
    cpu: float = 0
    counts: tuple = (0, 0, 0)

    @property
    def is_background(self) -> bool:
        return self.is_lint or self.stage == "simulation"


def executables(messages):
    """Yields those of cargo's JSON messages that name a program."""
    for line in messages.read_text().splitlines():
        message = json.loads(line) if line.startswith("{") else {}
        if message.get("executable"):
            yield message


def build_time(messages):
    """Returns the time of the newest program, which identifies the build."""
    return max(os.stat(message["executable"]).st_mtime_ns for message in executables(messages))


def test_programs(messages):
    """Yields name, folder and path of each test program."""
    for message in executables(messages):
        # The servers are among the executables too. Only the profile tells a test from them.
        if message["profile"]["test"]:
            yield message["target"]["name"], pathlib.Path(message["manifest_path"]).parent, message["executable"]


def list_tests(program, *options):
    listed = subprocess.run([program, "--list", "--format=terse", *options], check=True, capture_output=True, text=True)
    return [line.removesuffix(": test") for line in listed.stdout.splitlines() if line.endswith(": test")]


def read_names(path: str) -> set[str]:
    """Returns the lines of a file, without its comments."""
    return {line for line in pathlib.Path(path).read_text().splitlines() if line and not line.startswith("#")}


def find_jobs(options):
    jobs = []
    for suite, further in SUITES.items():
        command = [HERE / "suites" / suite / "run", *(further if options.all else [])]
        jobs.append(Job("clients", f"suites::{suite}", command, HERE.parent))
    jobs.append(Job("clients", "endurance::short_plan", [sys.executable, HERE / "endurance/run.py", "short"], HERE.parent))
    jobs.append(Job("clients", "endurance::ordinary", ["env", "TEST_SEED=818", sys.executable, HERE / "endurance/run.py", "ordinary"], HERE.parent))
    jobs.append(Job("clients", "endurance::topics", [sys.executable, HERE / "endurance/run.py", "topics", "16"], HERE.parent))
    # No seed repeats the races between its lanes.
    if options.all:
        jobs.append(Job("clients", "endurance::operator", [sys.executable, HERE / "endurance/run.py", "--operator", "short"], HERE.parent))
    jobs.append(Job("unit", "endurance::units", [sys.executable, HERE / "endurance/tests/run.py"], HERE.parent))
    jobs.append(Job("unit", "plateau::units", [sys.executable, HERE / "plateau/tests/run.py"], HERE.parent))
    jobs.append(Job("clients", "endurance::damage", [sys.executable, HERE / "endurance/run.py", "mixed-damage"], HERE.parent))
    jobs.append(Job("clients", "endurance::false_alarms", [sys.executable, HERE / "endurance/run.py", "false-alarms", "12"], HERE.parent))
    jobs.append(Job("clients", "endurance::cuts", [sys.executable, HERE / "endurance/run.py", "cuts"], HERE.parent))

    long = read_long_tests()
    samples = long["ignored"]

    def is_for_release(name: str) -> bool:
        return position(name, long["release"]) < len(long["release"])

    if not options.all:
        jobs = [job for job in jobs if is_for_release(job.name) == options.ignored]
    for name, folder, program in test_programs(options.messages):
        tests = list_tests(program)
        stage = {HERE / "process": "integration", HERE / "internals": "integration", HERE / "sim": "simulation"}.get(folder, "unit")
        left_out = [] if options.all else list_tests(program, "--ignored") + [test for test in tests if is_for_release(f"{name}::{test}")]
        if options.ignored:
            left_out = [test for test in tests if test not in left_out]
        else:
            left_out = [test for test in left_out if f"{name}::{test}" not in samples]
        left_out += [test for test in tests if f"{name}::{test}" in options.skip]
        if stage == "unit" or name == "sim":
            command = [program, "--test-threads=2", "--include-ignored", "--exact", *(f"--skip={test}" for test in left_out)]
            if set(tests) - set(left_out):
                jobs.append(Job(stage, f"{folder.name}::{name}", command, folder, is_whole_program=True))
            continue
        groups = {}
        for test in tests:
            if test not in left_out:
                groups.setdefault(ONE_PROCESS if test.startswith(ONE_PROCESS) else test, []).append(test)
        for group, members in groups.items():
            command = [program, "--test-threads=1", "--include-ignored", "--exact", *members]
            jobs.append(Job(stage, f"{name}::{group}", command, folder))
    return [job for job in jobs if job.stage in options.stages and re.search(options.match, job.name)]


def make_lint_job(stage: str) -> Job:
    # It is one of the jobs in the background, so it gets one core.
    command = ["env", "CARGO_BUILD_JOBS=1", HERE.parent / "scripts/test.sh", "--bare", stage]
    return Job(stage, f"lints::{stage}", command, HERE.parent, is_lint=True)


def read_long_tests():
    """Returns the names in each section of long-tests.txt."""
    sections = {}
    for line in (HERE / "long-tests.txt").read_text().splitlines():
        if line.startswith("["):
            names = sections.setdefault(line.strip("[]"), [])
        elif line and not line.startswith("#"):
            names.append(line)
    return sections


def position(job_name: str, names: list[str]) -> int:
    """Returns the index of a job, or of its module, among the names. Any other job comes after them all."""
    for index, name in enumerate(names):
        if job_name == name or name.endswith("::") and job_name.startswith(name):
            return index
    return len(names)


def read_basic_record(options):
    """Returns the names of the jobs that the basic part has run with this build."""
    path = options.logs / BASIC_RECORD
    record = json.loads(path.read_text()) if path.exists() else {}
    if record.get("build") != build_time(options.messages):
        print("The basic tests have not run with this build, so they run too.")
        return set()
    return set(record["jobs"])


def write_basic_record(jobs, options):
    record = {"build": build_time(options.messages), "jobs": [job.name for job in jobs]}
    (options.logs / BASIC_RECORD).write_text(json.dumps(record, indent=0))


def choose_jobs(jobs, options):
    """Returns the jobs to start in this part. The long ones come first, because at the end they would leave cores idle."""
    long = read_long_tests()
    slow = long["timed"] + long["release"] + long["extended"] + long["ignored"]
    if options.part == "basic":
        jobs = [job for job in jobs if job.stage != "clients" and position(job.name, slow) == len(slow)]
    elif options.part == "extended":
        done = read_basic_record(options)
        jobs = [job for job in jobs if job.name not in done]

    for job in jobs:
        job.runs_alone = position(job.name, long["alone"]) < len(long["alone"])
        job.is_timed = position(job.name, long["timed"]) < len(long["timed"])
    return sorted(jobs, key=lambda job: (not job.runs_alone, position(job.name, slow + long["basic"])))


@dataclasses.dataclass(frozen=True)
class CoreTimes:
    """The seconds that our cores have spent since the boot, and the moment at which they were read."""

    moment: float
    idle: float
    waiting_for_disk: float
    at_low_priority: float

    @classmethod
    def read(cls) -> CoreTimes:
        names = {f"cpu{number}" for number in CORES}
        rows = (line.split() for line in pathlib.Path("/proc/stat").read_text().splitlines())
        ours = [row for row in rows if row[0] in names]

        def seconds(column: int) -> float:
            return sum(int(row[column]) for row in ours) / os.sysconf("SC_CLK_TCK")

        return cls(time.monotonic(), idle=seconds(4), waiting_for_disk=seconds(5), at_low_priority=seconds(2))


class SpareCores:
    """Measures how many cores were idle lately, or had only work that gives way to a further job."""

    def __init__(self) -> None:
        self.last = CoreTimes.read()

    def sample(self, background_jobs: int) -> float:
        """Returns the spare cores since the previous sample, or 0 if that was too recent."""
        if time.monotonic() - self.last.moment < SAMPLE_S:
            return 0
        before, now = self.last, CoreTimes.read()
        self.last = now
        seconds = now.moment - before.moment
        idle = (now.idle - before.idle) / seconds

        # Only our jobs in the background are known to give way. Under `nice`, Linux counts all our jobs as it does those.
        if os.nice(0) > 0:
            return idle
        return idle + min((now.at_low_priority - before.at_low_priority) / seconds, background_jobs)


def log_of(job, options):
    return options.logs / f"{job.name.replace('::', '.')}.log"


def enter_background() -> None:
    """Gives this process a session of its own, and the lowest priority."""
    os.setsid()
    os.nice(LOWEST_PRIORITY)

    # Where Linux shares the cores among sessions first, the session needs that priority too. Servers that detach have their own.
    for _ in range(AUTOGROUP_ATTEMPTS):
        try:
            pathlib.Path("/proc/self/autogroup").write_text(str(LOWEST_PRIORITY))
            return
        except BlockingIOError:
            time.sleep(AUTOGROUP_INTERVAL_S)
        except OSError:
            return


def start(job, options):
    # A test may run this script itself.
    env = {name: value for name, value in os.environ.items() if name != "TEST_BASIC"}
    if options.part == "basic" and not job.is_whole_program:
        env["TEST_BASIC"] = "1"

    prepare = enter_background if job.is_background else os.setpgrp
    with log_of(job, options).open("wb") as log:
        job.process = subprocess.Popen(
            job.command, cwd=job.folder, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=prepare
        )
    job.started = job.limit_from = time.monotonic()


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


def finish(job, progress, options):
    """Reports a job if it has ended, and returns whether it has."""
    limit = LIMIT_OF_ALL_S if options.all or options.ignored else LIMIT_S
    if job.name.endswith(ONE_PROCESS):
        limit = max(limit, 2 * LIMIT_S)
    is_late = time.monotonic() - job.limit_from > limit
    if is_late:
        kill(job)
    pid, status, usage = os.wait4(job.process.pid, os.WNOHANG)
    if pid == 0:
        return False
    job.process.returncode = os.waitstatus_to_exitcode(status)
    job.ended, job.cpu = time.monotonic(), usage.ru_utime + usage.ru_stime
    kill(job)
    text = log_of(job, options).read_text(errors="replace")
    if options.part == "basic" and not job.is_whole_program and DEFERRED.search(text):
        job.is_deferred = True
        return True

    passed, failed, skipped = (0, 0, 0) if job.is_lint else count_results(text)
    is_empty = not job.is_lint and passed + skipped == 0
    if job.process.returncode != 0 or is_empty:
        failed = max(failed, 1)
    job.counts = (passed, failed, skipped)
    print(f"{progress:>9} {'FAILED' if failed else 'ok':6} {job.ended - job.started:6.1f} s {job.cpu:6.1f} s of a core  {job.name}")
    if failed:
        print("\n".join(text.splitlines()[-200:]))
        print(f"{job.name} {f'took more than {limit} s' if is_late else 'failed'}; its log is {log_of(job, options)}")
    return True


def choose_next(waiting: list[Job], running: list[Job], has_room: bool) -> Job | None:
    """Returns the first job that may start next to the running ones. `has_room` is about those in the foreground.

    The jobs that need a quiet machine come first, so no other job runs in the foreground when one of them starts.
    """
    first = next((job for job in waiting if not job.is_background), None)
    foreground = [job for job in running if not job.is_background]
    needs_quiet = any(job.runs_alone or job.is_timed for job in foreground)
    if first and has_room and not needs_quiet:
        return first

    # Even the lowest priority delays other threads a little, which may change the counts of the section `alone`. So one core stays free.
    keeps_core = any(job.runs_alone for job in foreground) or (first is not None and first.runs_alone)
    cores = max(len(CORES) - 1, 1) if keeps_core else len(CORES)
    if len(running) - len(foreground) >= cores:
        return None
    return next((job for job in waiting if job.is_background), None)


def run(jobs, options):
    # Most basic tests wait for half of their time, and end before a sample shows an idle core.
    min_jobs = options.jobs or (2 * len(CORES) + 1 if options.part == "basic" else len(CORES) + 1)
    max_jobs = options.jobs or 6 * len(CORES)
    waiting, running, spare = list(jobs), [], SpareCores()
    try:
        while waiting or running:
            for job in list(running):
                ended = len(jobs) - len(waiting) - len(running)
                if finish(job, f"{ended + 1}/{len(jobs)}", options):
                    running.remove(job)

            # A job in the background may get no core until all others have ended.
            background = [job for job in running if job.is_background]
            count = len(running) - len(background)
            if count:
                for job in background:
                    job.limit_from = time.monotonic()

            has_room = count < max_jobs and (spare.sample(len(background)) >= 0.5 or count < min_jobs)
            chosen = choose_next(waiting, running, has_room)
            if chosen and len(running) != options.jobs:
                start(chosen, options)
                waiting.remove(chosen)
                running.append(chosen)
            else:
                time.sleep(POLL_S)
    finally:
        for job in running:
            kill(job)


def summarize(jobs, options):
    """Writes a row for each stage: name, seconds, seconds of a core, and the passed, failed and skipped tests."""
    with (options.logs / "stages").open("a") as stages:
        for stage in options.lints + options.stages:
            own = [job for job in jobs if job.stage == stage]
            if own:
                seconds = max(job.ended for job in own) - min(job.started for job in own)
                counts = [sum(column) for column in zip(*(job.counts for job in own))]
                print(stage, round(seconds), round(sum(job.cpu for job in own)), *counts, file=stages)
    with (options.logs / "failed").open("a") as failed:
        failed.writelines(f"{job.name} ({log_of(job, options)})\n" for job in jobs if job.counts[1])


def print_costliest(jobs: list[Job]) -> None:
    """Prints the jobs with the most CPU time. A process counts only if its parent has waited for its end."""
    print(f"\nThe costliest jobs, of {sum(job.cpu for job in jobs):.0f} s of a core in all:")
    for job in sorted(jobs, key=lambda job: job.cpu, reverse=True)[:COSTLIEST_JOBS]:
        print(f"{job.cpu:8.1f} s  {job.name}")


def print_idle_time(start: CoreTimes, end: CoreTimes) -> None:
    idle = end.idle - start.idle + end.waiting_for_disk - start.waiting_for_disk
    total = (end.moment - start.moment) * len(CORES)
    print(f"\n{idle / 60:.1f} of {total / 60:.1f} core-minutes were idle.")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("messages", type=pathlib.Path, help="the output of cargo with --message-format=json")
    parser.add_argument("logs", type=pathlib.Path, help="the folder for logs")
    parser.add_argument("stages", nargs="+", choices=["unit", "simulation", "clients", "integration"])
    parser.add_argument("--lint", dest="lints", action="append", default=[], help="also run this stage of scripts/test.sh")
    parser.add_argument("--part", choices=["basic", "extended"], help="run only this part of the jobs")
    parser.add_argument("--all", action="store_true", help="also run the ignored tests")
    parser.add_argument("--ignored", action="store_true", help="run only the ignored tests")
    parser.add_argument("--match", default="", help="run only the jobs whose name has this pattern")
    parser.add_argument("--skip", type=read_names, default=set(), help="a file that names tests to leave out, as PROGRAM::TEST")
    parser.add_argument("--jobs", type=int, help="run this many jobs at a time, whatever the load")
    options = parser.parse_args()
    sys.stdout.reconfigure(line_buffering=True)
    for ending in (signal.SIGTERM, signal.SIGHUP, signal.SIGINT):
        signal.signal(ending, lambda number, _: sys.exit(128 + number))

    found = find_jobs(options)
    if not found:
        sys.exit("no test matches")
    jobs = [make_lint_job(stage) for stage in options.lints] + choose_jobs(found, options)
    started = CoreTimes.read()
    # The tests of deploy.sh all install the same packages.
    with tempfile.TemporaryDirectory(prefix="zktest-packages-") as packages:
        os.environ.setdefault("TEST_PACKAGE_CACHE", packages)
        run(jobs, options)

    jobs = [job for job in jobs if not job.is_deferred]
    if options.part == "basic":
        write_basic_record(jobs, options)
        left = len(found) - len(jobs)
        print(f"{left} other tests are slow, or need more than Rust and Python. scripts/test.sh extended runs them.")
    print_costliest(jobs)
    print_idle_time(started, CoreTimes.read())
    summarize(jobs, options)
    sys.exit(any(job.counts[1] for job in jobs))


main()
