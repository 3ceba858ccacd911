"""Gives three ZooKeeper servers and three brokers equal waves of work, and fails if a server grows from wave to wave.

`scripts/soak.sh plateau WAVES` calls it. integration-tests/README.md describes the test.
"""

import argparse
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
ENDURANCE = HERE.parent / "endurance"
sys.path.append(str(ENDURANCE))

import programs
from judgement import MIN_WAVES


def build_probe():
    source = HERE / "probe.c"
    compiler = ["cc", "-O2", "-Wall", "-shared", "-fPIC", source, "-ldl", "-o"]
    return programs.build_once("probe", source.read_text(), lambda folder: [[*compiler, folder / "probe.so"]]) / "probe.so"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("waves", type=int, help=f"the number of waves, at least {MIN_WAVES}; more waves find smaller leaks")
    waves = parser.parse_args().waves
    if waves < MIN_WAVES:
        parser.error(f"the judgement needs at least {MIN_WAVES} waves")
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    if obstacle := programs.find_obstacle():
        sys.exit(f"This host cannot run the test: {obstacle}")
    servers, python, probe = programs.find_servers("ours"), programs.install_python(), build_probe()
    folder = tempfile.mkdtemp(prefix="plateau-", dir=programs.WORK)
    command = [*programs.isolate(), python, "-u", HERE / "waves.py", folder, str(waves), probe]
    command += [*servers["zookeeper"], *servers["broker"]]
    # The namespaces end when this pipe closes.
    with subprocess.Popen(command, stdin=subprocess.PIPE, env=os.environ | {"PYTHONPATH": str(ENDURANCE)}) as trial:
        has_failed = trial.wait() != 0
    if has_failed:
        print(f"The logs, and the names that each wave has left, are in {folder}")
    else:
        shutil.rmtree(folder)
    print(f"{int(not has_failed)} passed, {int(has_failed)} failed, 0 skipped")
    sys.exit(has_failed)


main()
