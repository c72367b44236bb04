"""Pushes and deletions reach webhook endpoints: signed, in order, once per cluster, and despite outages and crashes."""

import base64
import json
import re
import threading
from collections import namedtuple

from cluster import ClusterScenario, status
from harness import ROOT, token, token_table, wait_until
from upstreams import Image, Index, Server, descriptor, module_zip

SECRET = "whsec_" + base64.b64encode(b"0123456789abcdefghijklmnopqrstuv").decode()
HOSTED = '[[registry.hosted]]\nname = "site"\npush = ["anyone"]\n'
MODULES = '[[go.hosted]]\nmodules = ["corp.test"]\npush = ["anyone"]\n'
Attempt = namedtuple("Attempt", "path headers body status")


def is_authentic(secret, headers, body):
    """Runs the recipe of the manual."""
    names = {}
    recipe = re.search(r"```python\n(.*?)```", (ROOT / "docs/hosting/hosting.md").read_text(), re.DOTALL)[1]
    exec(recipe, names)  # noqa: S102
    return names["is_authentic"](secret, headers, body)


def metric(node, name, webhook="hook"):
    text = node.ask("GET", "/metrics").body.decode()
    return int(re.search(rf'^edgenode_webhook_{name}{{webhook="{webhook}"}} (\d+)$', text, re.MULTILINE)[1])


def alarms(node):
    return node.command("alarms").stdout


def problems(node):
    return {(problem["code"], problem["severity"]) for problem in status(node)["active_problems"]}


class Endpoint(Server):
    def __init__(self, status=204):
        self.status, self.attempts = status, []
        super().__init__()

    def answer(self, request):
        status = self.status
        self.attempts.append(Attempt(request.path, request.headers, request.body, status))
        return status, {"Location": self.url + "/elsewhere"}, b""

    def table(self, node, name="hook", more="", url=None, secret=SECRET):
        file = node.write(f"{name}.secret", secret + "\n")
        url = url or f"{self.url}/private-path?key=private-query"
        return f'[[webhook]]\nname = "{name}"\nurl = "{url}"\nsecret_file = "{file}"\n{more}'

    def events(self, count):
        def accepted():
            return [json.loads(attempt.body) for attempt in self.attempts if attempt.status == 204]

        wait_until(lambda: len(accepted()) >= count, f"{count} events arrive")
        return accepted()

    def summary(self, count):
        return [(event["type"], event["data"].get("tag") or event["data"].get("version")) for event in self.events(count)]


class Webhooks(ClusterScenario):
    def start(self, endpoint, more=""):
        node = self.node()
        node.configure(HOSTED + MODULES + endpoint.table(node, more=more))
        node.start()
        return node

    def test_events_signatures_and_filters(self):
        everything, some, node = self.serve(Endpoint()), self.serve(Endpoint()), self.node()
        filters, plain = 'events = ["image.delete", "module.push"]\nrepositories = ["site/team"]\n', "long-key" * 10
        node.configure(
            '[node]\nname = "one"\n'
            + (HOSTED + MODULES + token_table("ci"))
            + (everything.table(node) + some.table(node, "some", filters, secret=plain))
        )
        node.start()
        image, ci = Image("a"), token("ci")
        index, signature = Index(image), Image("signature", subject=descriptor(image.manifest, image.type))
        self.expect(node.push("site/team/app", image.digest, image, ci), 201)
        self.expect(node.push("site/team/app", f"{index.digest}?tag=1&tag=2", index, ci), 201)
        self.expect(node.push("site/other", "sig", signature), 201)
        self.expect(node.put("site/other", "incomplete", Image("no blobs")), 404)
        for expected in (201, 200):
            self.expect(node.ask("PUT", "/corp.test/lib/@v/v1.0.0.zip", ci, module_zip("corp.test/lib")), expected)
        self.expect(node.ask("DELETE", "/v2/site/other/manifests/sig"), 202)
        self.expect(node.ask("DELETE", "/v2/site/team/app/manifests/1"), 202)
        self.expect(node.ask("DELETE", f"/v2/site/team/app/manifests/{index.digest}"), 202)

        pushes = [("image.push", tag) for tag in (None, "1", "2", "sig")] + [("module.push", "v1.0.0")]
        deletions = [("image.delete", tag) for tag in ("sig", "1", "2", None)]
        self.assertEqual(everything.summary(9), pushes + deletions)
        events = everything.events(9)
        self.assertEqual(some.events(3), events[6:])
        self.assertEqual(len({event["id"] for event in events}), 9)
        self.assertRegex(events[0]["timestamp"], r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$")
        expected = {"repository": "site/team/app", "tag": "1", "digest": index.digest, "mediaType": index.type}
        self.assertEqual(events[1]["data"], {"node": "one", "user": "token ci", **expected})
        self.assertEqual(events[3]["data"]["subject"], image.digest)
        self.assertEqual((events[4]["data"]["module"], events[4]["data"]["sum"][:3]), ("corp.test/lib", "h1:"))
        self.assertEqual({event["data"]["digest"] for event in events[6:]}, {index.digest})

        for endpoint, secret in ((everything, SECRET), (some, plain)):
            for path, headers, body, _ in endpoint.attempts:
                self.assertEqual((path, headers["webhook-id"]), ("/private-path?key=private-query", json.loads(body)["id"]))
                self.assertTrue(is_authentic(secret, headers, body))
                self.assertFalse(is_authentic(secret, headers, body + b" "))
                self.assertFalse(is_authentic("another secret", headers, body))

    def test_queued_events_survive_a_crash_and_a_reload(self):
        endpoint, image = self.serve(Endpoint(500)), Image("a")
        node = self.start(endpoint)
        for tag in "123":
            self.expect(node.push("site/app", tag, image), 201)
        wait_until(lambda: endpoint.attempts, "the first attempt")
        self.expect(node.push("site/app", "4", image), 201)
        node.stop()
        file = next(node.folder.rglob("hook.queue"))
        self.assertEqual(file.stat().st_mode & 0o077, 0)
        # One event is corrupt, and the crash has cut another short.
        file.write_bytes(file.read_bytes().replace(b'"tag":"2"', b'"tag":"9"') + b"+ evt_0 12")
        node.start()
        self.expect(node.push("site/app", "5", image), 201)
        self.assertEqual((metric(node, "queued_events"), metric(node, "dropped_total")), (4, 1))
        self.assertIn("corrupt lines (1)", alarms(node))

        node.configure(HOSTED + MODULES)
        node.command("reload")
        self.expect(node.push("site/app", "unobserved", image), 201)
        moved, secret = self.serve(Endpoint()), "a-rotated-secret-of-some-length"
        node.configure(HOSTED + MODULES + moved.table(node, secret=secret))
        node.command("reload")
        self.assertEqual(moved.summary(4), [("image.push", tag) for tag in "1345"])
        self.assertEqual({attempt.body for attempt in endpoint.attempts}, {moved.attempts[0].body})
        self.assertTrue(is_authentic(secret, *moved.attempts[0][1:3]))

        # Delivered events are not repeated, and those of a command wait for the next start.
        self.expect(node.ask("PUT", "/corp.test/lib/@v/v1.0.0.zip", body=module_zip("corp.test/lib")), 201)
        wait_until(lambda: metric(node, "delivered_total") == 5, "all are delivered")
        node.stop()
        node.command("rm", "corp.test/lib@v1.0.0")
        node.start()
        self.assertEqual(moved.summary(6)[4:], [("module.push", "v1.0.0"), ("module.delete", "v1.0.0")])

    def test_failures_raise_alarms_and_the_queue_is_bounded(self):
        endpoint, image = self.serve(Endpoint(307)), Image("a")
        node = self.start(endpoint, 'max_queued = 3\nalarm_after = "1s"\n')
        tags = [f"t{number:03}" for number in range(300)]
        self.expect(node.push("site/app", "first", image), 201)
        self.expect(node.put("site/app", f"{image.digest}?tag=" + "&tag=".join(tags), image), 201)
        wait_until(lambda: "keep failing" in alarms(node), "the alarm")
        self.assertIn("responded with 307", alarms(node))
        self.assertIn("dropping the oldest", alarms(node))
        self.assertEqual(len(status(node)["alarms"]), 2)
        self.assertEqual((metric(node, "queued_events"), metric(node, "dropped_total")), (3, 298))
        self.assertGreaterEqual(metric(node, "failures_total"), 2)
        self.assertLess(next(node.folder.rglob("hook.queue")).stat().st_size, 2000)
        endpoint.status = 204
        self.assertEqual([tag for _, tag in endpoint.summary(3)], tags[-3:])
        wait_until(lambda: metric(node, "failing_seconds") == metric(node, "queued_events") == 0, "the recovery")
        wait_until(lambda: not problems(node), "both problems end")
        self.assertNotIn("/elsewhere", {attempt.path for attempt in endpoint.attempts})
        shown = node.log + node.ask("GET", "/metrics").body.decode() + json.dumps(status(node))
        self.assertNotRegex(shown, f"private-path|private-query|{SECRET[6:20]}")

    def test_a_failing_endpoint_is_a_problem_until_it_recovers_or_is_removed(self):
        endpoint = self.serve(Endpoint(500))
        node = self.start(endpoint, 'alarm_after = "1s"\n')
        failing = {("webhook_failing", "critical")}
        self.expect(node.push("site/app", "1", Image("a")), 201)
        wait_until(lambda: problems(node) == failing, "the problem begins")
        self.assertIn("keep failing", node.command("alarms", "--seen").stdout)
        self.assertRegex(node.command("status").stdout, "PROBLEM +deliveries to the webhook hook keep failing.*check the endpoint")
        endpoint.status = 204
        wait_until(lambda: not problems(node), "the problem ends")
        self.assertEqual(alarms(node), "")

        endpoint.status = 500
        self.expect(node.push("site/app", "2", Image("b")), 201)
        wait_until(lambda: problems(node) == failing, "the problem begins again")
        node.configure(HOSTED)
        node.command("reload")
        self.assertEqual(problems(node), set())
        self.assertEqual(alarms(node).count("keep failing"), 1)

    def test_events_that_the_disk_refuses_are_saved_later(self):
        endpoint = self.serve(Endpoint(500))
        node = self.start(endpoint)
        directory = wait_until(lambda: next(node.folder.rglob("hook.queue"), None), "the queue exists").parent
        directory.rename(node.folder / "moved")
        directory.touch()
        self.expect(node.push("site/app", "1", Image("a")), 201)
        self.assertIn("cannot store the events", alarms(node))
        directory.unlink()
        wait_until((directory / "hook.queue").exists, "the event is saved")
        wait_until(lambda: not problems(node), "the problem ends")
        node.stop()
        endpoint.status = 204
        node.start()
        self.assertEqual(endpoint.summary(1), [("image.push", "1")])

    def test_a_stalled_endpoint_delays_nothing(self):
        stalled, healthy, node, release = self.serve(Endpoint()), self.serve(Endpoint()), self.node(), threading.Event()
        self.addCleanup(release.set)
        stalled.hook = lambda request: release.wait() and None
        tables = stalled.table(node, more='timeout = "5m"\n') + stalled.table(node, "brief", 'timeout = "100ms"\n')
        node.configure(HOSTED + tables + healthy.table(node, "healthy"))
        node.start()
        for tag in "123":
            self.expect(node.push("site/app", tag, Image(tag)), 201)
        healthy.events(3)
        self.assertEqual((metric(node, "queued_events"), metric(node, "failures_total")), (3, 0))
        wait_until(lambda: re.search("webhook brief failed.*timed out", node.log), "the timeout")
        node.process.terminate()
        self.assertEqual(node.process.wait(120), 0)

    def test_the_outbound_proxy_is_used(self):
        proxy, node = self.serve(Endpoint()), self.node()
        table = proxy.table(node, url="http://hooks.test/events")
        node.configure(f'[upstream]\nproxy = "{proxy.url}"\n' + HOSTED + table)
        node.start()
        self.expect(node.push("site/app", "1", Image("a")), 201)
        proxy.events(1)
        self.assertEqual(proxy.attempts[0].path, "http://hooks.test/events")

    def test_a_cluster_sends_each_event_once(self):
        endpoint, tables = self.serve(Endpoint()), HOSTED + "replicas = 3\n"
        nodes = self.cluster(3, tables)
        for node in nodes:
            node.configure(node.base + tables + endpoint.table(node))
            node.command("reload")
        for number, node in enumerate(nodes):
            self.expect(node.push("site/app", f"t{number}", Image(number)), 201)
        self.expect(nodes[1].ask("DELETE", "/v2/site/app/manifests/t0"), 202)
        wait_until(lambda: not any(metric(node, "queued_events") for node in nodes), "all are delivered")
        seen = sorted((event["data"]["node"], event["type"], event["data"]["tag"]) for event in endpoint.events(4))
        pushes = [(f"n{number + 1}", "image.push", f"t{number}") for number in range(3)]
        self.assertEqual(seen, sorted([*pushes, ("n2", "image.delete", "t0")]))

    def test_mistakes_in_the_configuration_are_reported_without_secrets(self):
        endpoint, node = self.serve(Endpoint()), self.node()

        def check(table):
            node.configure(HOSTED + table)
            result = node.command("config", "check", check=False)
            self.assertNotIn("private", result.stdout + result.stderr)
            self.assertNotEqual(result.returncode, 0)
            return result.stderr

        for options, message in [
            ({"url": "https://me:private@hooks.test/?private"}, "must not contain a user name"),
            ({"url": "hooks.test/?private"}, "webhook.url: must be an https://"),
            ({"secret": "private"}, "fewer than 16 bytes"),
            ({"secret": "whsec_private"}, "not valid Base64"),
            ({"more": 'events = ["push"]\n'}, '"image.push"'),
            ({"more": 'repositories = ["site/app:1"]\n'}, "remove the tag"),
        ]:
            self.assertIn(message, check(endpoint.table(node, **options)))
        table = endpoint.table(node)
        self.assertIn("listed twice", check(table + table))
        (node.folder / "hook.secret").chmod(0o644)
        self.assertIn("accessible to all users", check(table))
