"""The servers of the Java client: the one process that holds them all, and what they leave out."""
import atexit
import threading

import suite

SERVERS = dict.fromkeys(["servlet", "spring"], "java")
# By a scenario's name, or a case's target.
LEFT_OUT = {
    "a WebSocket is checked, and holds its slot": "a filter is not told when an upgraded connection closes",
    "refund_on gives nothing back after a hang-up before the response": "Tomcat notices a hang-up only by writing",
    **dict.fromkeys(["/..", "/../../login", "/a%00b"], "Tomcat answers this path with 400 before any filter"),
}


class Process:
    """A JVM is slow to start, so the first one serves until the runner ends."""

    def __init__(self):
        self.lock, self.adapter = threading.Lock(), None

    def start(self, server, options):
        """Returns the port."""
        with self.lock:
            if self.adapter:
                return self.adapter.ask({"server": server, "options": {"timeout_ms": suite.PATIENT_MS, **options}})
            self.adapter = suite.Adapter("java", server, options)
            atexit.register(self.adapter.__exit__)
            return self.adapter.read()

    def read_log(self):
        return self.adapter.read_log()


PROCESS = Process()


def why_not_started(server, options):
    """The reason for which a server has no such options, or None."""
    if "identify" in options:
        return "the types leave an identity nothing but text to return"
    if "route" in options and server == "servlet":
        return "a filter has no routes"
    if "inner" in options:
        outer, inner = set(options.get("limits", ())), set(options["inner"].get("limits", ()))
        if not outer or outer & inner:
            return "in Java, two checks of a request must not share a limit"
        if server == "spring" and "cost" in options:
            return "the check before authentication has no cost of its own"
    return None
