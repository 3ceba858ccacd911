"""Runs a command with a terminal as its input, and types a password whenever sudo or deploy.sh asks for one.

usage: terminal.py PASSWORD COMMAND...
"""

import os
import re
import select
import subprocess
import sys

PROMPT = re.compile(rb"[Pp]assword for [^\n]*: $")


def main(password: str, command: list[str]) -> int:
    keyboard, terminal = os.openpty()
    screen, output = os.pipe()
    mortal = ["setpriv", "--pdeathsig", "TERM", *command]
    child = subprocess.Popen(mortal, stdin=terminal, stdout=output, stderr=output)

    # A process in the background may keep the pipe open, so the end of the command ends the loop.
    recent = b""
    while True:
        status = child.poll()
        if select.select([screen], [], [], 0.05)[0]:
            text = os.read(screen, 65536)
            os.write(sys.stdout.fileno(), text)
            recent = recent[-100:] + text
            if PROMPT.search(recent):
                os.write(keyboard, f"{password}\n".encode())
                recent = b""
        elif status is not None:
            return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2:]))
