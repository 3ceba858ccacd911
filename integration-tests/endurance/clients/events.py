"""Prints the events of a program's clients as lines of JSON. ledger.py describes them."""

import json
import os
import sys
import threading
import time
import traceback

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
