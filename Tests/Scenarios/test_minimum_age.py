"""`minimum_age` in the policy (docs/policy.md)."""

import json
import struct
import time

from harness import wait_until
from upstreams import Image, Registry
from vulnerability_data import DAY, LIB, VersionProxy, VulnerabilityScenario, check

APP = "registry.test/app"
WEEK = '[[policy]]\nminimum_age = "7d"\n'
RECORD = struct.Struct(">16sq")


class AgeScenario(VulnerabilityScenario):
    def start(self, policy=WEEK):
        self.proxy, self.registry = self.serve(VersionProxy("v1.0.0")), self.serve(Registry())
        self.base = f'[registry]\npublic = false\nfresh_for = "0s"\n{self.registry.table("registry.test")}{self.proxy.table}'
        self.edge = self.node()
        self.edge.environment["EDGENODE_NODE_DATA_DIR"] = str(self.edge.folder / "data")
        self.edge.configure(self.base + policy)
        self.edge.start()
        self.file = self.edge.folder / "data/first-seen"
        return self.edge

    def pass_days(self, days, records, tail=b""):
        """Waits for this many records, and restarts the node with all of them older by `days`."""
        wait_until(lambda: self.file.exists() and self.file.stat().st_size == records * RECORD.size, "the records are saved", 20)
        self.edge.stop()
        self.file.write_bytes(b"".join(RECORD.pack(key, seen - days * DAY) for key, seen in RECORD.iter_unpack(self.file.read_bytes())) + tail)
        self.edge.start()


class Modules(AgeScenario):
    def test_a_new_version_is_hidden_until_it_is_old_enough(self):
        node = self.start()
        self.assertEqual(self.get(node, "list"), "")
        self.assertIn("reaches the minimum age at", self.get(node, "@latest", 403))
        self.get(node, "v1.0.0.zip", 403)
        self.pass_days(8, records=1)
        self.proxy.versions.append("v1.1.0")
        for days in 6, 2:
            self.assertEqual(self.get(node, "list"), "v1.0.0\n")
            self.assertEqual(json.loads(self.get(node, "@latest"))["Version"], "v1.0.0")
            self.get(node, "v1.0.0.zip")
            self.get(node, "v1.1.0.zip", 403)
            self.get(node, "v1.1.0.mod")
            self.pass_days(days, records=2)
        self.assertEqual(self.get(node, "list").split(), ["v1.0.0", "v1.1.0"])
        self.assertEqual(json.loads(self.get(node, "@latest"))["Version"], "v1.1.0")
        self.get(node, "v1.1.0.zip")

    def test_a_version_comes_of_age_while_the_node_runs(self):
        node = self.start('[[policy]]\nminimum_age = "2s"\n')
        started = time.time()
        wait_until(lambda: self.get(node, "list") == "v1.0.0\n", "the version is listed", 20)
        self.assertGreaterEqual(time.time() - started, 1)
        self.get(node, "v1.0.0.zip")

    def test_requests_before_the_release_do_not_start_the_clock(self):
        node = self.start()
        self.registry.add("app", "v1", Image("one"))
        self.assertIn("has not seen it", self.get(node, "v1.1.0.zip", 403))
        self.get(node, "v1.1.0.info", 404)
        self.expect(node.ask("GET", f"/v2/{APP}/manifests/v2"), 404)
        self.get(node, "v1.0.0.zip", 403)
        self.pass_days(8, records=1)
        self.proxy.versions.append("v1.1.0")
        self.get(node, "v1.1.0.zip", 403)
        self.get(node, "v1.0.0.zip")

    def test_an_urgent_fix_is_exempted_by_an_earlier_rule(self):
        node = self.start(f'[[policy]]\nmodule = "{LIB}"\nversion = "v1.1.0"\naction = "allow"\n{WEEK}')
        self.proxy.versions += ["v1.1.0", "v1.2.0"]
        self.assertEqual(self.get(node, "list"), "v1.1.0\n")
        self.assertEqual(json.loads(self.get(node, "@latest"))["Version"], "v1.1.0")
        self.get(node, "v1.1.0.zip")
        self.get(node, "v1.2.0.zip", 403)

    def test_report_only_starts_the_clock(self):
        node = self.start(WEEK + "report_only = true\n")
        self.assertEqual(self.get(node, "list"), "v1.0.0\n")
        self.get(node, "v1.0.0.zip")
        self.assertRegex(check(node, "report only")["summary"], "^1 would")
        node.configure(self.base + WEEK)
        self.pass_days(8, records=1)
        self.get(node, "v1.0.0.zip")
        self.get(node, "v1.0.0.zip", 403, "example.com/other")

    def test_a_torn_record_and_a_time_in_the_future(self):
        node = self.start()
        self.get(node, "list")
        self.pass_days(-400, records=1, tail=b"torn")
        self.get(node, "v1.0.0.zip", 403)
        self.pass_days(8, records=2)
        self.get(node, "v1.0.0.zip")


class Tags(AgeScenario):
    def pull(self, reference, expected, method="GET"):
        return self.expect(self.edge.ask(method, f"/v2/{APP}/manifests/{reference}"), expected)

    def tags(self):
        return json.loads(self.expect(self.edge.ask("GET", f"/v2/{APP}/tags/list"), 200).body)["tags"]

    def test_new_and_moved_tags(self):
        self.start()
        old, new = Image("old"), Image("new")
        self.registry.add("app", "v1", old)
        self.assertIn(b"reaches the minimum age at", self.pull("v1", 403).body)
        self.pull("v1", 403, "HEAD")
        self.assertEqual(self.tags(), [])
        self.pass_days(8, records=2)
        self.assertEqual(self.pull("v1", 200).body, old.manifest)
        self.registry.add("app", "v2", new)
        self.assertEqual(self.tags(), ["v1"])
        self.registry.add("app", "v1", new)
        self.pull("v1", 403)
        self.pull(old.digest, 200)
        self.pull(new.digest, 200)
        self.pass_days(8, records=4)
        self.assertEqual(self.pull("v1", 200).body, new.manifest)
        self.assertEqual(self.tags(), ["v1", "v2"])

    def test_only_signature_tags_are_exempt(self):
        self.start()
        for tag, expected in (f"sha256-{'a' * 64}.sig", 200), (f"sha256-{'a' * 64}", 200), ("sha256-release", 403):
            self.registry.add("app", tag, Image(tag))
            self.pull(tag, expected)
