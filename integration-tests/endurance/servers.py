"""Starts, stops and pauses one server, and starts it again if it ends by itself, as a service manager does."""

import pathlib
import signal
import subprocess
import threading
import time

# A server that has not ended this long after SIGTERM has failed, and is killed.
STOP_WAIT_S = 30
RESTART_DELAY_S = 5
RUST_PANIC_STATUS = 101


class Server:
    def __init__(self, name, command, log, journal):
        self.name, self.command, self.log, self.journal = name, command, log, journal
        self.process = None
        self.pause_reasons = set()
        self.lock = threading.RLock()

    def start(self):
        with self.lock, self.log.open("ab") as log:
            self.process = subprocess.Popen(self.command, cwd=self.log.parent, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
            if self.pause_reasons:
                self.process.send_signal(signal.SIGSTOP)
            threading.Thread(target=self.supervise, args=[self.process], daemon=True).start()

    def supervise(self, process):
        status = process.wait()
        if self.process is not process:
            return
        # A broker may give up in order, for example when it starts without ZooKeeper. A crash is a fatal error.
        has_crashed = status < 0 or status == RUST_PANIC_STATUS
        self.journal.note("fatal" if has_crashed else "exited", client=self.name, error=f"the server ended with status {status}")
        time.sleep(RESTART_DELAY_S)
        with self.lock:
            if self.process is process:
                self.process = None
                self.start()

    def stop(self, ending):
        with self.lock:
            process, self.process = self.process, None
        process.send_signal(ending)
        process.send_signal(signal.SIGCONT)
        try:
            process.wait(STOP_WAIT_S)
        except subprocess.TimeoutExpired:
            self.note_hanging_stop()
            process.kill()
            process.wait()

    def note_hanging_stop(self) -> None:
        self.journal.note("hung", client=self.name, error=f"the server has not stopped in {STOP_WAIT_S} s")

    def is_halted(self):
        """Returns whether a pause has reached all threads."""
        return all("\nState:\tT" in status.read_text() for status in pathlib.Path(f"/proc/{self.process.pid}/task").glob("*/status"))

    def set_paused(self, reason, is_paused):
        """Pauses the server for as long as any reason remains."""
        with self.lock:
            (self.pause_reasons.add if is_paused else self.pause_reasons.discard)(reason)
            if self.process:
                self.process.send_signal(signal.SIGSTOP if self.pause_reasons else signal.SIGCONT)
