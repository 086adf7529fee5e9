"""Does real damage that the checks are not told of. Each of them must then fail."""

import secrets
import urllib.parse
from pathlib import Path

from lists import Lists
from load import start_generator
from members import Members, call
from verdict import report
from writes import Writer, write

# Longer than the 3 s after which a clean exit opens an outage.
ABSENCE_SECONDS = 10
LEAKED_CONNECTIONS = 150
LEAKED_CONFIGS = 1_000
CONFIG_BYTES = 90_000


def remove_provider(members: Members, lists: Lists) -> None:
    client = lists.clients[-1]
    report(f"sabotage: {client.name} deregisters for {ABSENCE_SECONDS} s")
    client.call("deregister", service=client.name, ip=client.host.ip, port=client.port)
    members.pause(ABSENCE_SECONDS)
    client.register()


def drain_company_process(members: Members) -> None:
    """The generator must notice this."""
    node = members.nodes[0]
    team = {"namespaceId": "team-01"}
    services = call(node, "GET", "v1/ns/service/list", pageNo=1, pageSize=10_000, **team)["doms"]
    hosts = call(node, "GET", "v1/ns/instance/list", serviceName=max(services), **team)["hosts"]
    drain = {"ip": max(host["ip"] for host in hosts), "force": "true", **team}

    report(f"sabotage: {drain['ip']} is drained for {ABSENCE_SECONDS} s")
    call(node, "POST", "v3/console/ns/drain", **drain)
    members.pause(ABSENCE_SECONDS)
    call(node, "DELETE", "v3/console/ns/drain", **drain)


def delete_config(members: Members, writer: Writer) -> None:
    def find_config() -> str | None:
        return next((it for it in writer.unverified if None not in writer.allowed[it]), None)

    name = members.until("an acknowledged write", find_config)
    report(f"sabotage: {writer.group}/{name} is deleted")
    write(writer.node, writer.group, name, None)


def leak(members: Members, generator: Path) -> None:
    report(f"sabotage: {LEAKED_CONNECTIONS} connections and {LEAKED_CONFIGS} large configs stay")
    clients = f"--clients={LEAKED_CONNECTIONS}"
    start_generator(generator, Path("leak.log"), "idle", clients, "--hold=600m")

    node = members.nodes[0]
    url = f"{node.url}/nacos/v1/cs/configs?accessToken={node.token}"
    for number in range(LEAKED_CONFIGS):
        form = {"dataId": number, "group": "leak", "content": secrets.token_hex(CONFIG_BYTES // 2)}
        node.opener.open(url, urllib.parse.urlencode(form).encode(), timeout=60).close()
