"""The table `pages` of bench/figures: how soon a browser shows each page of the console."""

import json
import os
import subprocess
from pathlib import Path
from statistics import median

from company import holding
from harness import PASSWORD, PORT, ROOT, RUN_SECONDS_MAX, Figures, Server, http, log_in
from launcher import RunError
from tables import Row

# The label and the read permissions of each user. The company has only one group, so the narrowest
# user gets a part of its names. Comparisons need the second namespace.
USERS = {
    "nacos": ("administrator", []),
    "sre": ("on call", ["console/on-call", "*:*:*"]),
    "lead": ("two namespaces", ["team-01:*:*", "team-02:*:*"]),
    "dev": ("some names", ["team-0*:*:*/app-001*", "team-01:*:naming/*.v1.*"]),
}

ROWS = [
    Row(f"{label}: {statistic} page, ms", f"{user}_{statistic}")
    for user, (label, _) in USERS.items()
    for statistic in ["median", "slowest"]
]


def create_users(server: Server) -> dict[str, str]:
    """Returns the token of each user."""
    token = log_in(server.nodes[0].process, "nacos")

    def post(kind: str, **form: str) -> None:
        http(PORT, f"/nacos/v1/auth/{kind}", accessToken=token, **form)

    for user, (_, resources) in USERS.items():
        if resources:
            post("users", username=user, password=PASSWORD)
            post("roles", username=user, role=user)
        for resource in resources:
            post("permissions", role=user, resource=resource, action="r")

    return {user: log_in(server.nodes[0].process, user) for user in USERS}


def measure(server: Server, arguments: list[str], out: Path) -> Figures:
    """Opens each page once as each user. `browser.log` has the time of every page."""
    browser = ROOT / "target/tools/browser"
    if not browser.exists():
        raise RunError("the browser is missing; run tests/tools/prepare browser")

    environment = os.environ | {"TOKENS": json.dumps(create_users(server))}
    command = [str(browser), f"--url=http://127.0.0.1:{PORT}/nacos", "bench/every page"]
    with holding(server, arguments, out), open(out / "browser.log", "w") as log:
        subprocess.run(command, env=environment, stdout=log, check=True, timeout=RUN_SECONDS_MAX)

    figures: Figures = {}
    for line in (out / "browser.log").read_text().splitlines():
        if line.startswith("{"):
            result = json.loads(line)
            figures[f"{result['user']}_median"] = median(result["times"].values())
            figures[f"{result['user']}_slowest"] = max(result["times"].values())
    return figures
