"""No outage may open while every service has a live provider."""

from launcher import Node
from lists import BEACON
from members import REQUEST_ERRORS, TIMELINE, Members, Row, call, now_ms, read_timeline
from verdict import Check

SAMPLE_SECONDS = 3
# Floods of instance events cause these gaps. Outages have their own share of the size limit.
HARMLESS_GAPS = {"flapping", "overload", "size-limit"}
# Each query also covers the end of the previous one, because a slow node records an event late.
OVERLAP_MS = 300_000


def service_names(row: Row) -> list[str]:
    return [service["name"] for service in row["services"]]


class Outages:
    """Begins when the outages that an earlier load has left are over."""

    def __init__(self, members: Members, check: Check) -> None:
        self.members = members
        self.check = check
        self.seen: set[tuple[int, str]] = set()
        self.samples = 0
        self.queries = 0

        for node in members.nodes:
            members.until("the end of earlier outages", lambda it=node: self.has_none(it))
        self.start_ms = self.checked_ms = now_ms()

    def read_open(self, node: Node) -> Row:
        return call(node, "GET", f"{TIMELINE}/outages", SAMPLE_SECONDS)["data"]

    def has_none(self, node: Node) -> bool:
        table = self.read_open(node)
        return table["enabled"] and not table["unknown"] and not table["rows"]

    def record(self, since_ms: int, row: Row) -> None:
        names = service_names(row)
        if (since_ms, names[0]) not in self.seen:
            self.seen.add((since_ms, names[0]))
            self.check.fail(f"{names[:3]} in {row['namespaceId']} went down at {since_ms} ms")

    def sample_node(self, node: Node) -> None:
        """Finds an outage even if the timeline has dropped its event."""
        try:
            table = self.read_open(node)
        except REQUEST_ERRORS:
            return

        self.samples += not table["unknown"]
        for row in table["rows"]:
            self.record(row["since"], row)

    def read_events(self, since_ms: int) -> list[Row]:
        def read() -> list[list[Row]]:
            return [read_timeline(self.members.nodes[0], kind="service-down", since=since_ms)]

        return self.members.until("the timeline of all nodes", read)[0]

    def verify(self) -> None:
        since_ms = max(self.start_ms, self.checked_ms - OVERLAP_MS)
        self.checked_ms = now_ms()
        for row in self.read_events(since_ms):
            if row["kind"] != "gap":
                self.record(row["time"], row)
            elif row["cause"] not in HARMLESS_GAPS:
                self.check.lacks(f"the timeline of {row['node']} has a gap: {row['cause']}")
        self.queries += 1

    def conclude(self) -> None:
        """The beacon has been removed. Its outage shows that a false one would have been found."""

        def count_outages() -> int:
            return sum(BEACON in service_names(row) for row in self.read_events(self.checked_ms))

        self.check.conclude(
            real_outages_found=self.members.until("the outage of the beacon", count_outages),
            timeline_queries=self.queries,
            samples_of_open_outages=self.samples,
        )
