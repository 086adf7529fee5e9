"""Sends the requests of the HTTP API that SDKs use most, with wrk."""

import json
import math
import re
import subprocess
import time
from pathlib import Path

from harness import RUN_SECONDS_MAX, USER, Figures, Server, http, taskset, url
from launcher import RunError

# For each request: the method, the path below /nacos/v1, and a pattern for its response.
HTTP_REQUESTS = {
    "heartbeat": (
        "PUT",
        "/ns/instance/beat?serviceName=DEFAULT_GROUP@@listed&ip=127.0.0.1&port=1",
        b'"code":10200',
    ),
    "list": ("GET", "/ns/instance/list?serviceName=listed", b'("ip":.*){10}'),
    "config": ("GET", "/cs/configs?dataId=read&group=G", b"^x{1024}$"),
}
# With this metadata, instances without heartbeats outlast a run.
LASTING_METADATA = json.dumps(
    {f"preserved.{it}.timeout": "900000" for it in ["heart.beat", "ip.delete"]}
)


def prepare(server: Server) -> dict[str, str]:
    """Creates the config and the instances, and returns the clients' credentials."""
    credentials = server.credentials(USER)
    config = {"dataId": "read", "group": "G", "content": "x" * 1024}
    http(server.http_port, "/nacos/v1/cs/configs", **config, **credentials)

    for port in range(1, 11):
        form = {"ip": "127.0.0.1", "port": str(port), "metadata": LASTING_METADATA}
        http(server.http_port, "/nacos/v1/ns/instance", serviceName="listed", **form, **credentials)

    # Nacos applies both with a delay.
    time.sleep(1)
    return credentials


def send(server: Server, request: str, seconds: float, credentials: dict[str, str]) -> float:
    """Sends one of `HTTP_REQUESTS` on 64 HTTP/1.1 connections. Returns the µs of CPU for each."""
    method, route, expected = HTTP_REQUESTS[request]
    path = f"/nacos/v1{route}" + "".join(f"&{key}={value}" for key, value in credentials.items())
    script = server.data / "method.lua"
    script.write_text(f'wrk.method = "{method}"')

    command = [*taskset(server.setup.generator_cpus()), "wrk", "--threads=1", "--connections=64"]
    command += [f"--duration={math.ceil(seconds)}s", "--timeout=30s"]
    command += [f"--script={script}", url(server.http_port, path)]
    before = server.cpu_seconds()
    report = subprocess.check_output(command, text=True, timeout=RUN_SECONDS_MAX)
    cpu_seconds = server.cpu_seconds() - before

    found = re.search(r"([1-9]\d*) requests in", report)
    if not found or re.search("Non-2xx|Socket errors", report):
        raise RunError(f"an HTTP request failed: {' '.join(report.split())[-200:]}")
    # wrk checks only the status, which is 200 also for an unknown instance.
    if not re.search(expected, http(server.http_port, path, method)):
        raise RunError(f"the response to {request} is wrong")
    return cpu_seconds * 1e6 / int(found[1])


def measure(server: Server, arguments: list[str], _out: Path) -> Figures:
    """The arguments are `http REQUEST --duration SECONDS --warmup SECONDS`."""
    request, duration, warmup = arguments[1::2]
    server.wait_until_idle()
    send(server, request, float(warmup.removesuffix("s")), prepare(server))

    cpu_us = send(server, request, float(duration.removesuffix("s")), prepare(server))
    return {"server_cpu_us_per_request": cpu_us}
