"""The chart's sidecar, `kubernetes watch-containerd`, beside a node (Sources/Node/kubernetes.md#the-sidecar)."""

import json
import os
import re
import shutil
import subprocess
import time
import tomllib
from pathlib import Path

from harness import PROGRAM, wait_until
from kubernetes_distributions import K0s
from test_containerd_hosts import CORP, EXISTING, MIRRORS, V2, V3, Machine

RELEASED = Path(__file__).parents[1] / "Data/releases/containerd-report/report.json"
BLOCK = "# BEGIN edgenode"
PEM = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"


class Sidecar(Machine):
    def setUp(self):
        super().setUp()
        self.shared = self.edge.folder / "shared"
        self.shared.mkdir()

    def start(self, mirrors=MIRRORS):
        words = [f"--config-dir={self.etc}", f"--hosts-dir={self.hosts}", f"--shared-dir={self.shared}", *(f"--mirror={url}" for url in mirrors)]
        process = self.enterContext(subprocess.Popen([PROGRAM, "kubernetes", "watch-containerd", *words], env=self.edge.environment))
        self.addCleanup(process.kill)
        return process

    def start_new_pod(self, mirrors=MIRRORS):
        self.shared = self.shared.with_name(self.shared.name + "+")
        self.shared.mkdir()
        return self.start(mirrors)

    def wait_for_report(self, problem=""):
        def matches():
            path = self.shared / "report.json"
            problems = path.exists() and json.loads(path.read_text())["problems"]
            return problem in str(problems) if problem else problems == []

        wait_until(matches, f"the report has {problem or 'no problem'}")

    def wait_for_block(self, name):
        path = self.hosts / name / "hosts.toml"
        wait_until(lambda: path.exists() and BLOCK in path.read_text(), f"{name} has the mirrors")

    def probe(self):
        command = [PROGRAM, "kubernetes", "check-containerd", f"--shared-dir={self.shared}"]
        result = subprocess.run(command, env=self.edge.environment, capture_output=True, text=True, timeout=60, check=False)
        return result.stderr if result.returncode else None

    def test_changes_are_repaired_and_nothing_else_is_written(self):
        sidecar = self.start()
        self.wait_for_report()
        shutil.rmtree(self.hosts)
        self.write("a/hosts.toml", f'server = "{CORP}"\n')
        self.write("b/ca.crt", PEM)
        for name in "a", "b", "_default":
            self.wait_for_block(name)
        self.write("b/second.crt", PEM)
        wait_until(lambda: self.read("b")["ca"] == ["ca.crt", "second.crt"], "the new certificate is listed")
        (self.hosts / "b/ca.crt").unlink()
        wait_until(lambda: self.read("b")["ca"] == ["second.crt"], "the removed certificate is not listed")

        before = {path: path.stat().st_ctime_ns for path in self.hosts.rglob("*")}
        self.write("../config.toml", "version = 2")
        self.wait_for_report("config_path is not set")
        self.assertEqual({path: path.stat().st_ctime_ns for path in self.hosts.rglob("*")}, before)
        sidecar.terminate()
        self.assertEqual(sidecar.wait(60), 0)
        self.wait_for_block("_default")

    def test_only_a_new_installation_waits_for_containerd(self):
        self.write("../config.toml", "version = 2")
        self.write("invalid/hosts.toml", "server = \n")
        self.assertIn("not been checked", self.probe())
        before, sidecar = self.snapshot(), self.start()
        self.wait_for_report("config_path is not set")
        self.assertIn(f'set config_path = "{self.hosts}"', self.probe())
        self.assertEqual(self.snapshot(), before)

        self.write("../config.toml", f"version = 2\n{V2}{self.setting}")
        self.wait_for_report("invalid/hosts.toml")
        self.assertIsNone(self.probe())

        # This is also the state of a machine with another runtime on which 0.4.0 ran.
        sidecar.kill()
        (self.etc / "config.toml").unlink()
        self.start_new_pod()
        self.wait_for_report("set the chart value distribution")
        self.assertIsNone(self.probe())

    def test_a_program_that_undoes_each_repair_is_reported(self):
        self.start()
        for _ in range(8):
            self.write("a/hosts.toml", "")
            self.wait_for_block("a")
        file = self.write("a/hosts.toml", "")
        self.wait_for_report("only once a minute")
        self.write("b/hosts.toml", "")
        self.wait_for_block("b")
        self.assertEqual(file.read_text(), "")

    def test_a_second_sidecar_waits_for_the_first(self):
        first = self.start()
        self.wait_for_report()
        self.start_new_pod(["http://127.0.0.1:5000"])
        self.wait_for_report("another edgenode pod")
        self.assertIsNone(self.probe())
        self.assertEqual(list(self.read("_default")["host"]), MIRRORS)
        first.kill()
        self.wait_for_report()
        self.assertEqual(list(self.read("_default")["host"]), ["http://127.0.0.1:5000"])

    def test_the_node_gets_servers_and_certificates_but_no_secrets(self):
        embedded = '[host."https://127.0.0.1:6443/v2"]\nca = ["/absent.crt"]\nclient = [["/a.crt", "/a.key"]]\n'
        self.write("a/hosts.toml", EXISTING.replace('"y"', '"secret"') + embedded + '[host."http://b.test"]\n[host."http://c.test".rewrite]\n"a" = "b"\n')
        self.start()
        self.wait_for_report("containerd.extraDirs")
        self.write("a/a.crt", PEM + "-----BEGIN PRIVATE KEY-----\nsecret\n-----END PRIVATE KEY-----\n")
        self.wait_for_report()
        copy = self.shared / "hosts/a"
        hosts = {CORP: {"skip_verify": True, "header": []}, "http://b.test": {}}
        self.assertEqual(tomllib.loads((copy / "hosts.toml").read_text()), {"server": "https://a.test", "ca": ["ca-0.crt"], "host": hosts})
        self.assertEqual((copy / "ca-0.crt").read_text(), PEM)
        shutil.rmtree(self.hosts / "a")
        wait_until(lambda: not copy.exists(), "the copy is removed")

    def start_k0s(self, minor):
        (self.etc / "config.toml").unlink(missing_ok=True)
        self.write("../containerd.toml", K0s.generated(minor, self.etc))

    def add_reported_lines(self, age):
        """The new file is `age` seconds old, and containerd.toml is older."""
        self.wait_for_report("three lines")
        path, text = K0s.requested_drop_in(self.probe())
        self.assertFalse(list(self.etc.glob("containerd.d/*.toml")))
        staged = Path(path + ".new")
        staged.write_text(text)
        os.utime(self.etc / "containerd.toml", (time.time() - age - 60,) * 2)
        os.utime(staged, (time.time() - age,) * 2)
        return staged.rename(path)

    def test_k0s_135_is_ready_when_it_has_applied_the_reported_lines(self):
        self.start_k0s(35)
        legacy = self.write("../containerd.d/own.toml", f'version = 2\n{V2}.registry.mirrors."a.test"]\n')
        self.start()
        self.wait_for_report("move registry.mirrors")
        legacy.unlink()
        drop_in = self.add_reported_lines(age=30)
        self.assertEqual(tomllib.loads(drop_in.read_text()), tomllib.loads(f"version = 2\n{V2}{self.setting}"))
        self.wait_for_report("k0s has not applied")
        self.assertIsNotNone(self.probe())
        self.start_k0s(35)
        self.wait_for_report()
        self.assertIsNone(self.probe())

    def test_k0s_136_is_ready_without_a_restart_of_k0s(self):
        self.start_k0s(36)
        (self.etc / "containerd.d").mkdir()
        self.start()
        drop_in = self.add_reported_lines(age=7)
        self.assertEqual(tomllib.loads(drop_in.read_text()), tomllib.loads(f"version = 3\n{V3}{self.setting}"))
        self.wait_for_report()
        self.assertGreaterEqual(time.time() - drop_in.stat().st_mtime, 10)
        self.assertIsNone(self.probe())
        self.wait_for_block("_default")

    def test_the_k0s_drop_in_of_release_050_is_only_read(self):
        drop_in = self.write("../containerd.d/edgenode.toml", f"version = 2\n{V2}{self.setting}")
        self.start_k0s(35)
        self.edge.environment["CONTAINERD_REPORT"] = str(self.shared / "report.json")
        self.edge.configure("")
        self.edge.start()
        self.start()
        self.wait_for_report("k0s 1.36 and later do not start")
        self.assertIsNone(self.probe())
        status = self.edge.command("status").stdout
        self.assertIn("configured to pull through edgenode", status)
        converted = drop_in.read_text()
        for old, new in re.findall(r"`([^`]+)` to `([^`]+)`", " ".join(status.split())):
            converted = converted.replace(old, new)
        self.assertEqual(tomllib.loads(converted), tomllib.loads(f"version = 3\n{V3}{self.setting}"))

        drop_in.write_text(converted)
        self.wait_for_report("applies only from k0s 1.36 on")
        self.start_k0s(36)
        self.wait_for_report()
        self.assertEqual(drop_in.read_text(), converted)
        drop_in.unlink()
        self.wait_for_report("three lines")
        self.assertFalse(drop_in.exists())

    def test_reports_of_other_releases_are_shown(self):
        report, released = self.shared / "report.json", json.loads(RELEASED.read_text())
        self.edge.environment["CONTAINERD_REPORT"] = str(report)
        self.edge.configure("")
        self.edge.start()
        without_codes = {key: value for key, value in released.items() if key != "codes"}
        later = released | {"codes": [{"code": "containerd_of_a_later_release", "subject": "", "facts": {}}]}
        for content, code in (released, "containerd_path_unset"), (without_codes, "containerd_unclassified"), (later, "containerd_unclassified"):
            report.write_text(json.dumps(content))
            status = json.loads(self.edge.command("status", "--json").stdout)["node"]
            self.assertEqual([problem["code"] for problem in status["active_problems"]], [code])
            [check] = status["checks"]
            self.assertEqual(check["summary"], "not fully configured")
            self.assertIn(released["problems"][0], check["problem"])

        self.write("../config.toml", "version = 2")
        report.unlink()
        self.start()
        self.wait_for_report("config_path is not set")
        self.assertEqual(json.loads(report.read_text().replace("\\/", "/").replace(str(self.etc), "/etc/containerd"))["codes"], released["codes"])

    def test_a_missing_or_stale_report_is_unknown(self):
        report = self.shared / "report.json"
        self.edge.environment["CONTAINERD_REPORT"] = str(report)
        self.edge.configure("")
        self.edge.start()
        self.assertRegex(self.edge.command("status").stdout, "PROBLEM.*containerd: unknown")
        sidecar = self.start()
        self.wait_for_report()
        self.assertIn("configured to pull through edgenode", self.edge.command("status").stdout)
        sidecar.kill()
        sidecar.wait()
        os.utime(report, (time.time() - 60,) * 2)
        self.assertRegex(self.edge.command("status").stdout, "PROBLEM.*containerd: unknown")
