"""Checks what the chart renders for its options: chart.py TOOLS, the directory of `prepare`."""

import json
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import yaml

CHART = Path(__file__).resolve().parents[2] / "packaging/chart"
TOOLS = Path(sys.argv.pop(1))

PASSWORD = {"name": "DB_PASSWORD_0", "valueFrom": {"secretKeyRef": {"name": "db", "key": "password"}}}
OPTIONS = {
    "fullnameOverride": "registry",
    "commonLabels": {"team": "1", "app.kubernetes.io/name": "other"},
    "podLabels": {"tier": "base", "app.kubernetes.io/instance": "other"},
    "env": [PASSWORD],
    "envFrom": [{"secretRef": {"name": "keys"}}],
    "podSecurityContext": {"runAsUser": "", "runAsGroup": 0, "fsGroup": 1000680000},
    "securityContext": {"readOnlyRootFilesystem": False},
    "priorityClassName": "high",
    "topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}],
    "service": {"type": "NodePort", "nodePort": 30848},
    "ingress": {"enabled": True, "host": "nacre.example.com", "tlsSecret": "tls", "className": "nginx"},
    "podMonitor": {"enabled": True, "labels": {"release": "prometheus"}},
    "networkPolicy": {"enabled": True, "clients": [{"podSelector": {}}]},
    "maintenance": {"command": "inspect", "nodes": [0]},
}


def render(values, chart=CHART):
    command = [TOOLS / "helm/bin/helm", "template", "nacre", chart, "--namespace=shop", "--values=-"]
    done = subprocess.run(command, input=json.dumps(values), text=True, capture_output=True)
    if done.returncode:
        raise ValueError(done.stderr)
    return [each for each in yaml.safe_load_all(done.stdout) if each]


def specs(objects, *kinds):
    return [each["spec"] for each in objects if each["kind"] in kinds]


def check_with(command, documents):
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        yaml.safe_dump_all(documents, file)
        file.flush()
        subprocess.run([*command, file.name], check=True)


class Chart(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.objects = render(OPTIONS)
        cls.pods = {
            spec["template"]["metadata"]["labels"]["app.kubernetes.io/name"]: spec["template"]
            for spec in specs(cls.objects, "StatefulSet", "Job")
        }

    def test_objects_match_the_schemas_of_kubernetes(self):
        built_in = [each for each in self.objects if "coreos" not in each["apiVersion"]]
        check_with([TOOLS / "python/bin/kubernetes-validate", "--strict", "-k", "1.25"], built_in)

    def test_services_declare_the_sdk_port_as_tcp_in_both_families(self):
        services = specs(render({}), "Service")
        ports = [port for spec in services for port in spec["ports"] if port["port"] == 9848]
        self.assertEqual([port["appProtocol"] for port in ports], ["tcp", "tcp"])
        self.assertEqual({spec["ipFamilyPolicy"] for spec in services}, {"PreferDualStack"})

    def test_every_pod_is_listed(self):
        for replicas, members, expected in [(5, 3, 5), (1, 3, 3), (7, 0, 7)]:
            text = json.dumps(render({"replicas": replicas, "members": members}))
            self.assertEqual(len(re.findall(r"nacre-\d\.nacre-nodes", text)), expected)

    def test_the_hook_is_omitted_only_on_request(self):
        for values, expected in [
            ({"image": {"tag": "latest"}}, 1),
            ({"scaling": {"enabled": False}}, 0),
        ]:
            self.assertEqual(len(specs(render(values), "Job")), expected, values)

    def test_names_and_labels_reach_every_object_but_no_selector(self):
        for each in self.objects:
            self.assertRegex(each["metadata"]["name"], "^registry")
            self.assertEqual(each["metadata"]["labels"]["team"], "1")

        self.assertEqual(set(self.pods), {"nacre", "nacre-maintenance", "nacre-scale"})
        expected = {"team": "1", "tier": "base", "app.kubernetes.io/instance": "nacre"}
        for pod in self.pods.values():
            self.assertLessEqual(expected.items(), pod["metadata"]["labels"].items())

    def test_nodes_and_maintenance_get_the_variables_and_the_priority(self):
        for name in ["nacre", "nacre-maintenance"]:
            pod = self.pods[name]["spec"]
            self.assertIn(PASSWORD, pod["containers"][0]["env"])
            self.assertEqual(pod["containers"][0]["envFrom"], OPTIONS["envFrom"])
            self.assertEqual(pod["priorityClassName"], "high")

    def test_security_fields_are_replaced_or_removed(self):
        for pod in self.pods.values():
            context = pod["spec"]["securityContext"]
            self.assertNotIn("runAsUser", context)
            self.assertEqual((context["runAsGroup"], context["fsGroup"]), (0, 1000680000))
            self.assertTrue(context["runAsNonRoot"])
            self.assertFalse(pod["spec"]["containers"][0]["securityContext"]["readOnlyRootFilesystem"])

    def test_spread_constraints_select_the_nodes(self):
        [nodes] = specs(self.objects, "StatefulSet")
        [constraint] = nodes["template"]["spec"]["topologySpreadConstraints"]
        self.assertEqual(constraint["labelSelector"], nodes["selector"])

    def test_node_ports_are_1000_apart(self):
        [service] = [spec for spec in specs(self.objects, "Service") if spec.get("type") == "NodePort"]
        self.assertEqual([port["nodePort"] for port in service["ports"]], [30848, 31848])

    def test_only_the_nodes_and_the_hook_may_reach_the_peer_port(self):
        [policy] = specs(self.objects, "NetworkPolicy")
        own, clients = policy["ingress"]
        [names] = own["from"][0]["podSelector"]["matchExpressions"]
        self.assertEqual(names["values"], ["nacre", "nacre-scale"])
        self.assertEqual([port["port"] for port in clients["ports"]], [8848, 9848, 8080])
        self.assertEqual(clients["from"], OPTIONS["networkPolicy"]["clients"])

    def test_alert_rules_are_valid_and_select_only_this_release(self):
        [monitor] = specs(self.objects, "PodMonitor")
        job = monitor["podMetricsEndpoints"][0]["relabelings"][0]["replacement"]
        [rules] = specs(self.objects, "PrometheusRule")

        check_with(["promtool", "check", "rules"], [rules])
        for rule in (rule for group in rules["groups"] for rule in group["rules"]):
            self.assertIn(f'job="{job}"', rule["expr"])

    def test_invalid_values_are_rejected(self):
        for values, reason in [
            ({"ingress": {"enabled": True}}, "requires ingress.host"),
            ({"service": {"nodePort": 30848}}, "requires service.type"),
            ({"env": [{"name": "NACOS_SERVERS", "value": "a"}]}, "is set by the chart"),
            ({"fullnameOverride": "a" * 51}, "fullnameOverride"),
        ]:
            self.assertRaisesRegex(ValueError, reason, render, values)

    def test_values_that_an_earlier_release_lacks_have_defaults_in_the_templates(self):
        absent = dict.fromkeys(OPTIONS) | {"scaling": None}
        absent["service"] = {"nodePort": None, "ipFamilyPolicy": None}
        self.assertEqual(render(absent), render({}))

    def test_use_as_a_subchart(self):
        dependency = {"name": "nacre", "version": "*", "condition": "nacre.enabled"}
        chart = {"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": [dependency]}

        with tempfile.TemporaryDirectory() as parent:
            shutil.copytree(CHART, f"{parent}/charts/nacre")
            Path(parent, "Chart.yaml").write_text(json.dumps(chart))

            values = {"global": {"region": "east"}, "nacre": OPTIONS | {"enabled": True}}
            self.assertEqual(render(values, parent), self.objects)
            self.assertEqual(render({"nacre": {"enabled": False}}, parent), [])


if __name__ == "__main__":
    unittest.main()
