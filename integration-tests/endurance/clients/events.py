"""Prints the events of a program's clients as lines of JSON. ledger.py describes them."""

import json
import os
import sys
import threading
import time
import traceback

# An operator's plan has fewer copies of each client, stretches their pauses, and gives each start of a producer higher numbers.
COPIES = int(os.environ.get("CLIENT_COPIES", 3))
SLOWDOWN = int(os.environ.get("CLIENT_SLOWDOWN", 1))
FIRST_NUMBER = int(os.environ.get("CLIENT_FIRST_NUMBER", 1))
LOCK = threading.Lock()


def emit(event, **fields):
    line = json.dumps({"event": event, "at": time.monotonic(), **fields})
    with LOCK:
        sys.stdout.write(line + "\n")
        sys.stdout.flush()


def start_thread(function, *arguments):
    """Runs a function in a thread. An unexpected exception ends the program, so no client is missing unnoticed."""

    def run():
        try:
            function(*arguments)
        except Exception:
            traceback.print_exc()
            os._exit(1)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread
