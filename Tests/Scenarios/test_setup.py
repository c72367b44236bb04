"""`edgenode setup` can be repeated (docs/fleet/sites.md)."""

import json
import tomllib

from harness import basic
from ports import free_port
from sites import SiteScenario
from upstreams import Image

SUPPLIED = "edgenode_" + "c1" * 16


def converge(node, *words):
    return json.loads(node.command("setup", "--converge", "--json", *words).stdout)


class Converging(SiteScenario):
    def test_a_running_node_follows_the_options_and_keeps_the_rest(self):
        hq = self.head_office()
        file = hq.folder / "conf.d/setup.toml"
        edited = file.read_text().replace('names = ["localhost"]', 'names = [\n  "localhost",\n]') + "# Ticket 4711\n"
        file.write_text(edited)
        refused = hq.command("setup", "--name", "localhost", check=False)
        self.assertEqual(refused.returncode, 73)
        self.assertIn("--converge", refused.stderr)

        shown = json.loads(hq.command("tls", "show", "--json").stdout)
        self.assertIn(shown["client_command"], hq.setup_output)
        self.assertEqual(converge(hq, "--name", "localhost", "--port", str(hq.port)), {
            "changed": False, "running": True, "url": f"https://{hq.host}", "registry_host": hq.host,
            "pin": shown["pin"], "client_command": shown["client_command"],
        })
        self.assertEqual(hq.command("setup", "--converge", "--name", "no_host", check=False).returncode, 64)
        for words in ("--user", "ci2", "--registry", "no name"), ("--user", "setup-admin", "--token-file", hq.write("ci.token", SUPPLIED)):
            self.assertEqual(hq.command("setup", "--converge", *words, check=False).returncode, 64)
        self.assertFalse(converge(hq)["changed"])
        self.assertEqual(file.read_text(), edited)

        words = "--name", "hq.corp.example", "--site-scope", "rollouts", "--registry", "tools", "--token-file", hq.write("ci.token", SUPPLIED + "\r\n")
        result = converge(hq, *words)
        self.assertEqual((result["changed"], result["running"], result["pin"], result.get("token")), (True, True, shown["pin"], None))
        self.assertFalse(converge(hq, *words)["changed"])
        settings = tomllib.loads(file.read_text())
        self.assertEqual(settings["tls"]["names"], ["hq.corp.example", "localhost"])
        self.assertEqual(settings["registry"]["hosts"], [f"hq.corp.example:{hq.port}", hq.host])
        self.assertEqual(settings["access"]["site_scope"], "rollouts")
        self.assertIn("# Ticket 4711", file.read_text())
        for registry in "site", "tools":
            self.expect(hq.push(f"{registry}/app", "1", Image("1"), basic("ci", SUPPLIED)), 201)
        self.expect(hq.push("site/app", "2", Image("2"), hq.ci), 401)

        self.add_site("shop-a")
        self.assertFalse(converge(hq, "--port", str(port := free_port()))["running"])
        self.assertEqual(tomllib.loads(file.read_text())["node"]["listen"], [f"127.0.0.1:{port}", f"127.0.0.1:{hq.port}"])

    def test_an_interrupted_run_is_finished_with_tokens_that_are_shown(self):
        node = self.node()
        node.configure(f'[node]\ndata_dir = "{node.folder}/blocked/data"\n')
        blocker = node.write("blocked", "")
        self.assertNotEqual(node.command("setup", "--json", "--name", "localhost", check=False).returncode, 0)
        self.assertTrue((node.folder / "conf.d/setup.toml").exists())
        blocker.unlink()
        result = converge(node, "--name", "localhost")
        self.assertTrue(result["changed"] and result["pin"] and result["admin_token"])
        node.start()
        self.expect(node.push("site/app", "1", Image("1"), basic("ci", result["token"])), 201)
        self.assertNotIn("token", converge(node))

    def test_a_weak_or_shared_token_is_refused(self):
        node = self.node()
        node.configure("")
        good, weak = node.write("good", SUPPLIED), node.write("weak", "edgenode_secret")
        for ci, admin in (weak, good), (good, good):
            result = node.command("setup", "--token-file", ci, "--admin-token-file", admin, check=False)
            self.assertEqual(result.returncode, 65, result.stderr)
        self.assertFalse((node.folder / "conf.d").exists())
