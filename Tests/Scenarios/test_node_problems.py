"""Every reader on a node shows the same problems, each once and with its remedy."""

import json
import re
import subprocess

from harness import PROGRAM, Scenario, token, token_table, wait_until
from requirements import LATEST, needs_latest
from test_hosted_health import flip_bit, large_image
from upstreams import Registry


def status(node):
    return json.loads(node.command("status", "--json").stdout)["node"]


def codes(node):
    return [problem["code"] for problem in status(node)["active_problems"]]


def doctor(node):
    return json.loads(node.command("doctor", "--offline", "--json", check=False).stdout)


def rows(text):
    return re.findall(r"(?m)^(PROBLEM|WARNING|ALARM) +(.*)", text)


def series(node):
    return re.findall(r'(?m)^edgenode_problem\{code="(\w+)",severity="(\w+)"\} (\d+)$', node.ask("GET", "/metrics").body.decode())


class NodeProblems(Scenario):
    def with_certificate(self, days):
        node = self.node()
        request = f"openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=node -days {days} -keyout key -out crt"
        subprocess.run(request.split(), cwd=node.folder, check=True, capture_output=True)
        node.configure(
            f'[tls]\ncertificate_file = "{node.folder}/crt"\nprivate_key_file = "{node.folder}/key"\nallow_http = true\n'
            + token_table("ops", "operator")
        )
        node.start()
        return node

    def test_readers_agree_until_the_problem_ends(self):
        node = self.with_certificate(days=5)
        self.assertEqual(codes(node), ["tls_certificate_expiring"])
        self.assertEqual(node.ask("GET", "/readyz").body, b"ready\n")
        node.command("doctor", "--offline")

        key = (node.folder / "key").read_text()
        node.write("key", "not a key")
        wait_until(lambda: "changed_files_not_loaded" in codes(node), "the file is a problem")
        problems = status(node)["active_problems"]
        self.assertEqual([problem["severity"] for problem in problems], ["critical", "warning"])
        lines = [f"{problem['text']}; {problem['remedy']}" for problem in problems]
        for command in ["status"], ["top", "--count", "1"]:
            self.assertEqual(rows(node.command(*command).stdout), [("PROBLEM", lines[0]), ("WARNING", lines[1])])
        self.assertIn(lines[0], node.command("alarms").stdout)
        self.assertEqual(node.ask("GET", "/", token("ops")).body.decode().count(problems[0]["remedy"]), 1)
        findings = [finding for finding in doctor(node) if finding.get("code") == "changed_files_not_loaded"]
        self.assertEqual([(finding["verdict"], finding["remedy"]) for finding in findings], [("PROBLEM", problems[0]["remedy"])])
        self.assertEqual(series(node), [("changed_files_not_loaded", "critical", "1"), ("tls_certificate_expiring", "warning", "1")])
        for path in "/", "/readyz", "/api/v1/status":
            anonymous = self.expect(node.ask("GET", path), 200).body.decode()
            self.assertIn("could not be loaded", anonymous)
            self.assertNotIn(str(node.folder), anonymous)

        node.write("key", key)
        wait_until(lambda: codes(node) == ["tls_certificate_expiring"], "the problem ends")
        self.assertEqual(status(node)["active_problems"][0]["since"], problems[1]["since"])
        self.assertEqual([label for label, _ in rows(node.command("status").stdout)], ["WARNING", "ALARM"])
        self.assertEqual([finding["code"] for finding in doctor(node) if "code" in finding], ["tls_certificate_expiring", "changed_files_not_loaded"])
        node.command("alarms", "--seen")
        node.command("doctor", "--offline")

    def corrupt_a_cached_layer(self, program):
        registry, image = self.serve(Registry()), large_image("cached")
        registry.add("app", "v1", image)
        node = self.node()
        node.configure("[store]\nscrub_rate = 0\n" + registry.table("far.test"))
        node.program = program
        node.start()
        self.expect(node.ask("GET", f"/v2/far.test/app/blobs/{image.layer_digest}"), 200)
        wait_until(lambda: status(node)["store"]["objects"] == 1, "the layer is stored")
        flip_bit(node, image)
        node.command("verify", check=False)
        node.program = PROGRAM
        return node

    def test_corrupt_layer_is_an_event_and_no_problem(self):
        node = self.corrupt_a_cached_layer(PROGRAM)
        report = status(node)
        self.assertEqual(report["active_problems"], [])
        self.assertEqual([(alarm["code"], alarm["severity"]) for alarm in report["alarm_details"]], [("cached_content_corrupt", "event")])
        self.assertRegex(report["alarms"][0], r"^\S+Z content of far.test/app was corrupt on disk and was discarded.*fetched again")
        self.assertEqual(series(node), [])

    @needs_latest
    def test_commands_read_a_node_of_the_previous_release(self):
        node = self.corrupt_a_cached_layer(LATEST)
        self.assertNotIn("active_problems", report := status(node))
        self.assertEqual(rows(node.command("status").stdout), [("ALARM", report["alarms"][0])])
        self.assertEqual(node.command("alarms", "--seen").stdout.splitlines(), report["alarms"])
        self.assertEqual(status(node)["alarms"], [])
