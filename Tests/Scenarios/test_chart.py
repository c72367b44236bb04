"""Helm renders the chart, and edgenode reads the configuration that a pod would mount (docs/kubernetes.md)."""

import json
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
import unittest
from pathlib import Path

from harness import PROGRAM, ROOT
from machines import recipe
from requirements import needs_tools

CHECKERS = ROOT / ".cache/checkers"
CHART = ROOT / "packaging/kubernetes/chart"


def parse_yaml(text):
    sys.path.insert(0, str(CHECKERS / "python"))
    import yaml

    return [document for document in yaml.safe_load_all(text) if document]


def helm_template(values, chart=CHART, options=()):
    command = [CHECKERS / "bin/helm", "template", "cache", chart, "--namespace", "edge", "--values", "-", *options]
    return subprocess.run(command, input=json.dumps(values), capture_output=True, text=True, timeout=60, check=False)


def node_pod(objects):
    return objects["DaemonSet", "cache"]["spec"]["template"]


def volumes(pod):
    return {volume["name"]: volume for volume in pod["spec"]["volumes"]}


def node_files(objects):
    source = volumes(node_pod(objects))["configuration"]["configMap"]
    return {item["path"]: objects["ConfigMap", source["name"]]["data"][item["key"]] for item in source["items"]}


@needs_tools("checkers/bin/helm")
class Chart(unittest.TestCase):
    def render(self, chart=CHART, **values):
        result = helm_template(values, chart)
        self.assertEqual(result.returncode, 0, result.stderr)
        return {(item["kind"], item["metadata"]["name"]): item for item in parse_yaml(result.stdout)}

    def config(self, verb, files):
        with tempfile.TemporaryDirectory() as folder:
            Path(folder, "conf.d").mkdir()
            for path, text in files.items():
                Path(folder, path).write_text(text)
            command = [PROGRAM, "config", verb, "--config", f"{folder}/cluster.toml"]
            pod = {"HOME": folder, "KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": "1"}
            return subprocess.run(command, env=pod, capture_output=True, text=True, timeout=60, check=False)

    def settings(self, **values):
        result = self.config("show", node_files(self.render(**values)))
        self.assertEqual((result.returncode, result.stderr), (0, ""))
        return tomllib.loads(result.stdout)

    def test_both_forms_of_settings_merge_with_the_defaults(self):
        policy = [{"registry": "docker.io", "action": "deny", "reason": 'a "b" \\ <é> {{ c }}'}]
        store = {"capacity": 50_000_000_000, "high_water": 0.9, "max_unused": {"oci/docker.io/ci/*": "7d"}}
        settings = self.settings(
            configuration='[node]\nlisten = ["127.0.0.1:1"]\n[store]\ncapacity = "1 GiB"\n'
            '[[registry.upstream]]\nname = "a.example"',
            config={"store": store, "policy": policy, "registry": {"upstream": [{"name": "b.example"}], "public": False}},
            port=5000,
        )
        self.assertEqual(settings["store"], self.settings()["store"] | store)
        self.assertEqual(settings["store"]["reserved_free"], "20%")
        self.assertEqual(settings["policy"], policy)
        self.assertEqual(settings["node"]["listen"], ["[::]:5000"])
        self.assertEqual([table["name"] for table in settings["registry"]["upstream"]], ["a.example", "b.example"])
        self.assertEqual((settings["registry"]["fresh_for"], settings["registry"]["public"]), ("0s", False))

    def test_values_become_settings(self):
        settings = self.settings(pullSecrets=["a", "shop/b"], imagePullSecrets=[{"name": "c"}], dedicatedVolume=True)
        self.assertEqual(settings["keep"]["pull_secrets"], ["edge/a", "shop/b", "edge/c"])
        self.assertEqual(settings["store"], {"reserved_free": "5%"})
        self.assertNotIn("keep", self.settings(keepRunningImages=False))

    def test_the_startup_probe_checks_the_configuration(self):
        for key, status in ("reserved_free", 0), ("reserve_free", 78):
            objects = self.render(config={"store": {key: "30%"}})
            probe = node_pod(objects)["spec"]["containers"][0]["startupProbe"]
            self.assertEqual(probe["exec"]["command"], ["edgenode", "config", "check"])
            result = self.config("check", node_files(objects))
            self.assertEqual(result.returncode, status, result.stderr)
        self.assertIn("store.reserve_free", result.stderr)

    def test_no_step_waits_for_a_hook(self):
        self.assertNotIn("helm.sh/hook", json.dumps(list(self.render(config={"log": {"level": "debug"}}, secret="logins").values())))

    def test_a_new_pod_starts_beside_the_previous_one(self):
        for strategy, expected in [
            ({}, {"maxSurge": 1, "maxUnavailable": 0}),
            ({"rollingUpdate": {"maxUnavailable": "25%"}}, {"maxSurge": "25%", "maxUnavailable": 0}),
            ({"rollingUpdate": {"maxSurge": 0}}, {"maxSurge": 0}),
            ({"type": "OnDelete"}, None),
        ]:
            objects = self.render(updateStrategy=strategy)
            self.assertEqual(objects["DaemonSet", "cache"]["spec"]["updateStrategy"].get("rollingUpdate"), expected)
        self.assertNotIn("containerPort", json.dumps(node_pod(objects)))

    def test_reused_values_of_the_released_chart_get_the_new_defaults(self):
        values = {"configuration": "", "dashboard": {"enabled": True}}
        with tempfile.TemporaryDirectory() as folder:
            chart = shutil.copytree(CHART, Path(folder, "chart"))
            shutil.copy(ROOT / "Tests/Data/chart/values-0.3.0.yaml", chart / "values.yaml")
            reused, current = (self.render(source, image="edgenode:new", **values) for source in (chart, CHART))
        self.assertEqual(list(reused.values()), list(current.values()))

    def test_the_distribution_selects_directories_unless_values_name_others(self):
        released = {"configDir": "/etc/containerd", "hostsDir": "/etc/containerd/certs.d"}
        k3s, snap = "/var/lib/rancher/k3s/agent/etc/containerd", "/var/snap/microk8s"
        for distribution, values, hosts, writable in [
            ("kubeadm", {}, released["hostsDir"], [released["hostsDir"]]),
            ("k3s", {}, f"{k3s}/certs.d", [k3s]),
            ("k3s", released, f"{k3s}/certs.d", [k3s]),
            ("k3s", {"configDir": "/data/etc", "hostsDir": "/data/hosts"}, "/data/hosts", ["/data/hosts"]),
            ("k0s", {"hostsDir": released["hostsDir"]}, released["hostsDir"], [released["hostsDir"]]),
            ("k0s", {}, "/etc/k0s/containerd.d/certs.d", ["/etc/k0s/containerd.d/certs.d"]),
            ("microk8s", {}, f"{snap}/current/args/certs.d", [snap]),
            ("talos", {}, "/etc/cri/conf.d/hosts", ["/etc/cri/conf.d/hosts"]),
        ]:
            pod = node_pod(self.render(distribution=distribution, containerd=values))
            sidecar = pod["spec"]["containers"][1]
            sources = {name: volume["hostPath"] for name, volume in volumes(pod).items() if "hostPath" in volume and name != "data"}
            self.assertIn(f"--hosts-dir={hosts}", sidecar["args"])
            self.assertEqual([mount["mountPath"] for mount in sidecar["volumeMounts"] if mount["name"] in sources and not mount.get("readOnly")], writable)
            self.assertNotRegex(json.dumps(sources), "docker|Directory")
        self.assertEqual(self.settings(distribution="k3s")["store"]["minimum_free"], "10%")

    def test_the_manual_lists_every_host_path_of_the_sidecar(self):
        section = (ROOT / "docs/reference/kubernetes.md").read_text().split("### Host directories")[1].split("\n#")[0]
        rows = re.findall(r"(?m)^\| `(\w+)` \|(.*?)\|(.*?)\|", section)[1:]
        schema = json.loads((CHART / "values.schema.json").read_text())
        self.assertEqual([row[0] for row in rows], schema["properties"]["distribution"]["enum"])
        for distribution, *cells in rows:
            pod = node_pod(self.render(distribution=distribution))
            paths = {name: volume["hostPath"]["path"] for name, volume in volumes(pod).items() if "hostPath" in volume}
            [sidecar] = [container for container in pod["spec"]["containers"] if container["name"] == "containerd"]
            mounted = {(paths[mount["name"]], mount.get("readOnly", False)) for mount in sidecar["volumeMounts"] if mount["name"] in paths}
            listed = {(path, is_read_only) for cell, is_read_only in zip(cells, (True, False), strict=True) for path in re.findall("`(.*?)`", cell)}
            self.assertEqual(listed, mounted, distribution)

    def test_the_selinux_label_applies_to_every_container(self):
        self.assertNotIn("seLinuxOptions", json.dumps(node_pod(self.render())))
        result = helm_template({}, options=recipe("docs/kubernetes.md", "With SELinux").split())
        [pod] = [item["spec"]["template"]["spec"] for item in parse_yaml(result.stdout) if item["kind"] == "DaemonSet"]
        self.assertEqual(pod["securityContext"]["seLinuxOptions"], {"type": "spc_t"})
        self.assertNotIn("seLinuxOptions", json.dumps(pod["initContainers"] + pod["containers"]))

    def test_rendering_is_reproducible(self):
        self.assertEqual(self.render(), self.render())

    def test_invalid_values_are_named(self):
        for values, name in [
            ({"pullSecret": ["a"]}, "pullSecret"),
            ({"pullSecrets": ["a/b/c"]}, "pullSecrets"),
            ({"containerd": {"hostDir": "/a"}}, "hostDir"),
            ({"seLinuxOptions": {"label": "spc_t"}}, "label"),
            ({"updateStrategy": {"rollingUpdate": {"maxSurge": 1}}}, "maxSurge"),
            ({"config": {"node": {"listen": ["0.0.0.0:1"]}}}, "`port`"),
        ]:
            result = helm_template(values)
            self.assertNotEqual(result.returncode, 0, values)
            self.assertIn(name, result.stderr)

    def test_optional_privileges_can_be_turned_off(self):
        objects = self.render(containerd={"enabled": False}, nodePort=0, keepRunningImages=False, priorityClassName="")
        self.assertNotIn("containerd", json.dumps(node_pod(objects)))
        self.assertNotIn("priorityClassName", node_pod(objects)["spec"])
        self.assertNotIn(("Service", "cache-fallback"), objects)
        self.assertNotIn(("ClusterRole", "edge-cache"), objects)

    def test_scheduling_and_volume_values_reach_the_pods(self):
        term = {"matchExpressions": [{"key": "edge", "operator": "Exists"}]}
        scheduling = {
            "tolerations": [{"key": "edge", "operator": "Exists"}],
            "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}},
            "priorityClassName": "cache",
        }
        volume, mount = {"name": "ca", "configMap": {"name": "ca"}}, {"name": "ca", "mountPath": "/ca"}
        objects = self.render(**scheduling, extraVolumes=[volume], extraVolumeMounts=[mount])
        pod = node_pod(objects)["spec"]
        self.assertEqual({key: pod[key] for key in scheduling}, scheduling)
        self.assertIn(volume, pod["volumes"])
        self.assertIn(mount, pod["containers"][0]["volumeMounts"])

    def test_monitoring_uses_the_shipped_files_and_scrapes_one_service(self):
        enabled = {"enabled": True, "labels": {"release": "prometheus"}}
        objects = self.render(serviceMonitor=enabled, prometheusRule=enabled, dashboard=enabled)
        files = ROOT / "packaging/monitoring"
        self.assertEqual([objects["PrometheusRule", "cache"]["spec"]], parse_yaml((files / "alerts.yaml").read_text()))
        dashboard = objects["ConfigMap", "cache-dashboard"]["data"]["edgenode.json"]
        self.assertEqual(json.loads(dashboard), json.loads((files / "grafana.json").read_text()))
        monitor = objects["ServiceMonitor", "cache"]
        self.assertEqual(monitor["metadata"]["labels"]["release"], "prometheus")
        ports = [port["name"] for (kind, _), item in objects.items() if kind == "Service" for port in item["spec"]["ports"]]
        self.assertEqual(ports.count(monitor["spec"]["endpoints"][0]["port"]), 1)
