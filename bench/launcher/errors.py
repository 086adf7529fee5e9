"""The errors of a run."""


class RunError(Exception):
    """A server did not start, or a run gave no valid result."""


class HostError(RunError):
    """The host is not fit for a run, which says nothing about the server."""
