"""The scenarios, which `run` starts inside the test cluster: scenarios.py [--list] [NAME]..."""

import hashlib
import json
import os
import re
import subprocess
import sys
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import manifests
from manifests import NODE
from namespace import ROOT, CommandError, Namespace, http, run, until

RESOURCES = {"requests": {"cpu": "50m", "memory": "128Mi"}}
PREVIOUS_VALUES = {"image": {"tag": "previous"}, "resources": RESOURCES, "storage": {"size": "1Gi"}}
NEW_IMAGE = {"image": {"tag": "current"}}
VALUES = PREVIOUS_VALUES | NEW_IMAGE | {"envFrom": [{"secretRef": {"name": "nacre-admin"}}]}
CONFIG = {"groupName": "DEFAULT_GROUP", "dataId": "orders"}


@contextmanager
def refused(namespace, reason):
    """The enclosed change fails with this reason, and leaves the StatefulSet as it is."""
    before = namespace.get("statefulset/nacre")["spec"]
    try:
        yield
    except CommandError as error:
        logs = namespace.kubectl("logs", "--selector=app.kubernetes.io/name=nacre-scale")
        assert reason in f"{error}{logs}", f"{error}{logs}"
    else:
        raise AssertionError(f"not refused: {reason}")

    assert namespace.get("statefulset/nacre")["spec"] == before
    namespace.log(f"refused: {reason}")


def wait_for_dns(namespace, *selector):
    """Waits until the DNS cache has the current address of each selected pod."""
    def is_in_dns(pod):
        name = f"{pod['metadata']['name']}.{pod['spec']['subdomain']}.{namespace.name}.svc.cluster.local"
        return run("dig", "+short", f"@{NODE}", name).split() == [pod["status"]["podIP"]]

    until("DNS records", lambda: all(map(is_in_dns, namespace.pods(*selector))))


def lifecycle(namespace):
    namespace.install(VALUES)
    namespace.start_client("fleet", "write")

    spread = {"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule"}
    options = {
        "commonLabels": {"team": "platform"},
        "service": {"type": "NodePort", "nodePort": 30848},
        "ingress": {"enabled": True, "host": "nacre.example.com"},
        "networkPolicy": {"enabled": True},
        "topologySpreadConstraints": [spread],
    }
    namespace.upgrade(VALUES | options)
    namespace.wait_healthy(3)
    console = namespace.get("service/nacre-console")["spec"]["clusterIP"]
    for address in [f"{NODE}:30848", f"{console}:8080"]:
        assert http(address, "/v3/console/health/readiness")

    leader = re.search(r"^member ([^.]+).*leader", namespace.nacre("cluster", "status"), re.M)[1]
    namespace.kubectl("delete", "pod", leader)
    namespace.wait_healthy(3)
    namespace.check_fleet()


def scaling(namespace):
    namespace.install(VALUES | {"replicas": 1})
    namespace.start_client("fleet", "write")

    namespace.upgrade({"replicas": 3, "members": 3}, "--reuse-values")
    namespace.wait_healthy(3)

    namespace.upgrade({"replicas": 5}, "--reuse-values")
    namespace.wait_healthy(5)

    # A values file from before the scaling removes the leader.
    namespace.nacre("cluster", "transfer-leader", f"nacre-4.nacre-nodes.{namespace.name}.svc:8848")
    namespace.upgrade(VALUES)
    namespace.wait_healthy(3)

    # The removed pods return with their volumes.
    namespace.helm("rollback", "nacre")
    until("five ready pods", lambda: namespace.get("statefulset/nacre")["status"]["readyReplicas"] == 5)
    namespace.check_fleet()


def argo(namespace):
    namespace.kubectl("label", "namespace", namespace.name, "pod-security.kubernetes.io/enforce=restricted")
    namespace.sync(VALUES | {"replicas": 1})
    namespace.create_secrets()
    namespace.wait_healthy(1)
    namespace.api("cs/config", "POST", content="kept", **CONFIG)

    for replicas in [3, 3, 1]:
        namespace.sync(VALUES | {"replicas": replicas})
        namespace.wait_healthy(replicas)
        assert namespace.api("cs/config", **CONFIG)["content"] == "kept"

    single = VALUES | {"replicas": 1}
    namespace.sync(single | {"maintenance": {"command": "stop"}})
    until("the stop", lambda: not namespace.pods())
    with refused(namespace, "no pod responds"):
        namespace.sync(VALUES)

    namespace.sync(single)
    namespace.wait_healthy(1)


def refusals(namespace):
    namespace.install(VALUES)
    with refused(namespace, "cannot be renamed"):
        namespace.upgrade(VALUES | {"fullnameOverride": "registry"})
    with refused(namespace, "replicas and storage together"):
        namespace.upgrade(VALUES | {"replicas": 1, "storage": {"size": "2Gi"}})

    namespace.nacre("cluster", "remove", f"nacre-0.nacre-nodes.{namespace.name}.svc:8848", pod="nacre-1")
    with refused(namespace, "would remain, but is not a ready member"):
        namespace.upgrade(VALUES | {"replicas": 1})

    # The next upgrade does not inherit the refused value, and repairs the membership.
    namespace.upgrade({}, "--reuse-values")
    namespace.wait_healthy(3)

    # The change that restores a quorum is not refused.
    namespace.upgrade(VALUES | {"replicas": 1}, "--no-hooks")
    until("one pod", lambda: len(namespace.pods()) == 1)
    namespace.wait_rolled_out("statefulset/nacre")
    namespace.upgrade(VALUES)
    namespace.wait_healthy(3)


def install_previous_release(namespace, values):
    namespace.install(values, chart=namespace.state / "previous/packaging/chart")
    namespace.nacre("user", "admin", text=namespace.password)


def previous_cluster(namespace):
    install_previous_release(namespace, PREVIOUS_VALUES)
    namespace.start_client("fleet", "write")

    namespace.upgrade(NEW_IMAGE, "--reuse-values")
    namespace.wait_healthy(3)
    namespace.check_fleet()


def previous_single(namespace):
    values = PREVIOUS_VALUES | {"replicas": 1}
    install_previous_release(namespace, values)
    namespace.api("cs/config", "POST", content="kept", **CONFIG)

    # The hook of this release scales a node of the previous one, which it finds by name.
    wait_for_dns(namespace)
    namespace.upgrade(values | NEW_IMAGE | {"replicas": 3})
    namespace.wait_healthy(3)
    assert namespace.api("cs/config", **CONFIG)["content"] == "kept"


def previous_steps(namespace):
    values = PREVIOUS_VALUES | {"replicas": 1}
    install_previous_release(namespace, values)
    namespace.api("cs/config", "POST", content="kept", **CONFIG)

    # Only the chart, then the image, and then the two steps in which a node of 0.4.0 grew.
    for change in [{}, NEW_IMAGE, {"members": 3}, {"replicas": 3}]:
        values |= change
        wait_for_dns(namespace)
        namespace.upgrade(values)
        namespace.wait_rolled_out("statefulset/nacre")
        assert until("the Service", lambda: namespace.api("cs/config", **CONFIG))["content"] == "kept"
    namespace.wait_healthy(3)


@contextmanager
def mariadb(directory, password):
    directory.mkdir()
    schema = (ROOT / "src/sql/schema/mysql.sql").read_text()
    grant = f"GRANT ALL ON nacos.* TO nacos IDENTIFIED BY '{password}';"
    (directory / "setup.sql").write_text(f"CREATE DATABASE nacos;\nUSE nacos;\n{schema}\n{grant}\n")

    options = ["--no-defaults", "--user=root", "--skip-name-resolve", f"--datadir={directory}/data"]
    # With its default cache, MariaDB would try to raise the file limit.
    options += ["--table-open-cache=64", "--table-open-cache-instances=1"]
    run("mariadb-install-db", *options)
    options += [f"--socket={directory}/socket", f"--init-file={directory}/setup.sql", "--log-error"]
    with subprocess.Popen(["mariadbd", *options, f"--bind-address={NODE}"]) as server:
        try:
            until("MariaDB", (directory / "socket").exists)
            yield
        finally:
            server.kill()


def no_volumes(namespace):
    def call(pod, data_id, method="GET", **query):
        address = pod["status"]["podIP"] + ":8848"
        return http(address, "/nacos/v1/cs/configs", method, dataId=data_id, group="g", **query)

    def is_healthy(pod):
        status = json.loads(namespace.nacre("status", "--json", pod=pod["metadata"]["name"]))
        return len(status["members"]) == 3

    with mariadb(namespace.state / "mariadb", namespace.password):
        namespace.apply(*manifests.nacos_with_mysql(namespace.name, namespace.password))

        for restarts in range(6):
            if restarts:
                # A limit in guides/nacos-image.md: DNS must not be stale from the previous restart.
                wait_for_dns(namespace, "app=nacos")
                namespace.kubectl("rollout", "restart", "statefulset/nacos")
            namespace.wait_rolled_out("statefulset/nacos")
            pods = namespace.pods("app=nacos")
            until("the cluster", lambda: all(map(is_healthy, pods)))

            for pod in pods:
                assert call(pod, restarts, "POST", content="kept") == "true"
                assert all(call(pod, earlier) == "kept" for earlier in range(restarts))
            namespace.log(f"serving after {restarts} rolling restarts")


def guide_block(start):
    """The code block of the guide to deployments that starts with this text."""
    guide = (ROOT / "docs/guides/deployments.md").read_text()
    return next(block for block in re.findall(r"```\w+\n(.*?)```", guide, re.S) if block.startswith(start))


def start_providers(namespace, replicas):
    """Deploys them with the guide's hook, and the guide's additions to a Deployment."""
    programs = namespace.state / namespace.name
    programs.mkdir()
    (programs / "drain").write_text(guide_block("#!/bin/sh"))
    (programs / "drain").chmod(0o755)

    namespace.apply(manifests.provider(namespace.state / "app", programs))
    namespace.kubectl("patch", "deployment/provider", "--patch", guide_block("spec:"))
    namespace.kubectl("scale", "deployment/provider", f"--replicas={replicas}")
    namespace.wait_rolled_out("deployment/provider")


def check_hooks_succeeded(namespace):
    events = namespace.get("events", "--field-selector=reason=FailedPreStopHook")["items"]
    assert not events, [(event["lastTimestamp"], event["message"]) for event in events]


def fail_probes(namespace, on_sigterm, verdicts):
    """Rolls out a change that fails the liveness probes of two in three providers, and returns it."""
    namespace.install(VALUES | {"replicas": 1})
    namespace.api("cs/config", "POST", content="old", **CONFIG)
    start_providers(namespace, 3)

    victims = namespace.pods("app=provider")[:2]
    content = on_sigterm + "".join(f"<{pod['status']['podIP']}>" for pod in victims)
    item = CONFIG | {"action": "publish", "baseMd5": hashlib.md5(b"old").hexdigest(), "content": content}
    plan = {"stages": [{"percent": 100, "bakeSeconds": 40}]}
    number = namespace.api("cs/change", "POST", {"items": [item], "plan": plan})["id"]
    namespace.api("cs/change/action", "POST", id=number, action="publish")

    def read():
        return namespace.api("cs/change", id=number)

    until("the verdict", lambda: read()["state"] in verdicts)
    assert "failed liveness probe" in namespace.kubectl("get", "events")
    check_hooks_succeeded(namespace)
    return read()


def liveness(namespace):
    change = fail_probes(namespace, "vanish", ["completed", "rolled-back"])
    assert change["state"] == "rolled-back", change["events"]


def liveness_graceful(namespace):
    change = fail_probes(namespace, "deregister", ["completed", "rolled-back", "paused"])

    # Their stops were graceful, but their next starts fail with the new content.
    verdict = (change["state"], change["events"][-1]["finding"]["code"])
    assert verdict == ("rolled-back", "failures"), change["events"]


def deployment(namespace):
    namespace.install(VALUES)
    start_providers(namespace, 2)
    namespace.start_client("consumer", "call")

    def is_restarting():
        return "complete" not in namespace.kubectl("rollout", "status", "statefulset/nacre", "--watch=false")

    namespace.kubectl("rollout", "restart", "statefulset/nacre")
    deployments = 0
    while is_restarting():
        assert deployments < 20, "the rolling restart does not end"
        namespace.kubectl("rollout", "restart", "deployment/provider")
        namespace.wait_rolled_out("deployment/provider")
        deployments += 1

    namespace.wait_healthy(3)
    output = namespace.check_client("consumer", "call", more=400)
    # No provider has stayed drained.
    assert deployments and len(set(re.findall(r"ok call (\S+)", output))) == 2 * (deployments + 1)
    check_hooks_succeeded(namespace)


# The longest come first.
SCENARIOS = {
    scenario.__name__.replace("_", "-"): scenario
    for scenario in [
        scaling, argo, no_volumes, previous_cluster, previous_steps, lifecycle, previous_single,
        deployment, liveness_graceful, liveness, refusals,
    ]
}


def passes(name):
    namespace = Namespace(name)
    try:
        SCENARIOS[name](namespace)
        namespace.log("ok")
        return True
    except Exception:
        namespace.log(f"FAILED\n{traceback.format_exc()}")
        namespace.save_logs()
        return False
    finally:
        namespace.kubectl("delete", "namespace", name, "--wait=false")


def main():
    names = list(dict.fromkeys(it for it in sys.argv[1:] if it != "--list")) or list(SCENARIOS)
    if unknown := set(names) - set(SCENARIOS):
        sys.exit(f"unknown scenario {', '.join(unknown)}: expected one of {', '.join(SCENARIOS)}")
    if "--list" in sys.argv:
        return print(*names, sep="\n")

    with ThreadPoolExecutor(int(os.environ.get("NACRE_KUBELET_JOBS", 4))) as pool:
        failed = [name for name, has_passed in zip(names, pool.map(passes, names)) if not has_passed]
    if failed:
        sys.exit(f"failed: {', '.join(failed)}")


if __name__ == "__main__":
    main()
