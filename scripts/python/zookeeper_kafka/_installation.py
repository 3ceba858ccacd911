"""The programs and scripts that the wheel has installed."""

import os
import signal
import sys
from pathlib import Path

KAFKA_HOME = Path(__file__).resolve().parent / "kafka"
"""The folder with the scripts of both services in `bin`, and with sample files in `config` and `conf`."""

PROGRAMS = KAFKA_HOME / "libs"


def run_script() -> None:
    """Replaces this process with the script of the same name. Each command that pip puts into PATH calls this."""
    name = Path(sys.argv[0]).resolve().name.removesuffix(".sh")
    script = KAFKA_HOME / "bin" / f"{name}.sh"

    # Python ignores these signals, and the script would inherit that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    os.execv(script, [str(script), *sys.argv[1:]])
