"""Steps that are repeated in the background."""

import threading
from collections.abc import Callable

from launcher import RunError


class Worker:
    def __init__(self, name: str, step: Callable[[], None], pause_seconds: float) -> None:
        self.stopping = threading.Event()
        self.thread = threading.Thread(
            name=name, target=self.run, args=(step, pause_seconds), daemon=True
        )
        self.has_failed = False
        self.thread.start()

    def run(self, step: Callable[[], None], pause_seconds: float) -> None:
        try:
            while not self.stopping.wait(pause_seconds):
                step()
        except BaseException:
            self.has_failed = True
            raise

    def check(self) -> None:
        if self.has_failed:
            raise RunError(f"the thread '{self.thread.name}' has failed")

    def stop(self) -> None:
        self.stopping.set()
        self.thread.join()
