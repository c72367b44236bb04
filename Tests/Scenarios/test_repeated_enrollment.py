"""The site commands and `edgenode join` in a script that runs again, on clones and on flashed devices."""

import json
import shutil
import textwrap

from cluster import alive_peers
from dates import at_date_of
from harness import ROOT, wait_until
from layer_updates import Link, Tunnel
from ports import free_port
from requirements import needs_root
from rollouts import key_of, site_of
from sites import SiteScenario
from test_site_join import data, enrollment
from test_site_reports import copy_disk, give_machine_id

SECRET = "0123456789abcdef" * 4


def join(node, token, *options):
    return json.loads(node.command("join", "-", "--json", *options, stdin=token).stdout)


class Repetition(SiteScenario):
    def machine(self, name, more=""):
        node = super().machine(name, more)
        node.environment["EDGENODE_NODE_LISTEN"] = f"127.0.0.1:{free_port()}"
        return node

    def supplied(self, secret, *words):
        return json.loads(self.hq.command("site", *words, "--token-file", "-", "--json", stdin=secret).stdout)

    def fails(self, node, status, *words, stdin=""):
        result = node.command(*words, stdin=stdin, check=False)
        self.assertEqual(result.returncode, status, result.stdout + result.stderr)
        return result.stderr

    def keys(self, site):
        return {node["key"] for node in self.site("show", site)["sites"][0]["nodes"]}

    def test_site_commands_converge(self):
        hq = self.head_office()
        add = ["add", "shop", "--if-missing", "--label", "a=1"]
        first, second = self.supplied(SECRET + "\n", *add), self.supplied(SECRET, *add)
        self.assertEqual((first["changed"], second["changed"], first["token"]), (True, False, second["token"]))
        self.assertEqual(first["tokens"], second["tokens"])
        self.assertIn("--if-missing", self.fails(hq, 64, "site", "add", "shop"))
        self.assertIn("another site", self.fails(hq, 64, "site", "add", "other", "--token-file", "-", stdin=SECRET))
        self.assertIn("at least 32", self.fails(hq, 64, "site", "add", "other", "--token-file", "-", stdin="short"))
        self.assertNotIn(SECRET, self.fails(hq, 66, "site", "add", "other", "--token-file", SECRET))
        for words in (
            ["add", "shop", "--if-missing", "--label", "a=2", "--allow", "oci/site/tools", "--time-zone", "Europe/Oslo"],
            ["add", "kiosk-*", "--imaging", "--if-missing", "--scope", "rollouts"],
            ["set", "shop", "--remove-label", "a", "--remove-allow", "oci/site/tools", "--if-exists"],
            ["remove", "shop", "--if-exists"],
        ):
            self.assertTrue(self.site(*words)["changed"], words)
            self.assertIn("nothing changed", hq.command("site", *words).stdout, words)
        self.assertEqual([token["site"] for token in self.site("list")["tokens"]], ["kiosk-*"])
        self.assertIn("--if-exists", self.fails(hq, 64, "site", "remove", "shop"))
        self.assertIn("supply a new one", self.fails(hq, 64, "site", *add, "--token-file", "-", stdin=SECRET))

    def test_a_node_joins_again_without_a_change(self):
        hq = self.head_office()
        link = self.serve(Link(hq))
        token = self.add_site("shop", "--parent", link.url.replace("http", "https"))
        node = self.machine("box")
        first = join(node, token)
        self.assertEqual((first["changed"], first["pin"]), (True, self.site("show", "shop")["sites"][0]["pin"]))
        node.start()
        started, login = (data(node) / "run.json").read_text(), enrollment(node)["login"]
        tagged, supplied = self.site("token", "shop")["token"], self.supplied(SECRET, "token", "shop")["token"]
        for again in token, tagged, supplied:
            self.assertEqual(join(node, again), {**first, "changed": False, "running": True})

        twin = self.machine("box")
        join(twin, token)
        twin.start()
        wait_until(lambda: alive_peers(node) == alive_peers(twin) == 1, "two nodes with one name find each other")
        wait_until(lambda: [one["state"] for one in site_of(hq, "shop")["nodes"]] == ["ok", "ok"], "both report")
        twin.stop()

        other = self.add_site("other")
        hq.stop()
        for again in supplied, tagged, token:
            offline = join(node, again)
            self.assertEqual((offline["changed"], offline["confirmed"]), (False, False))
        self.fails(node, 69, "join", other)
        self.assertEqual(((data(node) / "run.json").read_text(), enrollment(node)["login"]), (started, login))
        hq.start()
        moved = join(node, other)
        self.assertEqual((moved["changed"], moved["site"], self.keys("other")), (True, "other", {key_of(node)}))

    @needs_root
    def test_a_clone_never_locks_out_the_original(self):
        self.head_office()
        original, clone, exact = (self.machine("box") for _ in range(3))
        for node in original, clone:
            give_machine_id(node)
        exact.program = original.program
        key = join(original, self.add_site("shop"))["key"]
        for node in clone, exact:
            copy_disk(original, node)
        token = self.site("token", "shop")["token"]
        self.assertEqual(join(exact, token)["key"], key)
        keys = {key, join(clone, token)["key"], join(exact, token, "--new-key")["key"]}
        self.assertEqual((len(keys), self.keys("shop")), (3, keys))
        self.assertEqual([join(node, token)["changed"] for node in (original, clone, exact)], [False] * 3)

    def test_devices_with_one_host_name_become_sites(self):
        self.head_office()
        token = self.add_site("shop-*", "--imaging")
        one, two = self.machine("shop-pi"), self.machine("shop-pi")
        self.assertEqual(join(one, token)["site"], "shop-pi")
        self.assertNotIn("site token", self.fails(two, 77, "join", token, "--site", "shop-pi"))
        wrapped = two.write("token", "\ufeff" + "".join(f"> {line}\r\n" for line in textwrap.wrap(token, 60)))
        two.environment["EDGENODE_CLUSTER_JOIN_TOKEN_FILE"] = str(wrapped)
        two.start()
        wait_until((data(two) / "site/enrollment.json").exists, "the second device joins")
        two.stop()
        name = enrollment(two)["profile"]["site"]["name"]
        self.assertRegex(name, "^shop-pi-[0-9a-f]{6}$")
        self.assertFalse(join(two, self.add_site("shop-*", "--imaging"))["changed"])
        self.site("remove", "shop-pi")
        self.fails(one, 77, "join", token)
        self.assertEqual([site["name"] for site in self.site("list")["sites"]], [name])

    def test_pasted_tokens(self):
        hq = self.head_office()
        printed = hq.command("site", "add", "shop").stdout
        token, node = printed.split("echo ")[1].split()[0], self.machine("box")
        self.assertTrue(join(node, printed)["changed"])
        node.command("join", "sudo", "edgenode", "join", token[:13], token[13:70], token[70:])
        for words in ["join", token[:13], token[13:-2]], ["site", "show", token], ["site", "add", "x", token]:
            self.assertNotIn(token[-40:-10], self.fails(hq, 64, *words))
        self.assertIn("--jsno", self.fails(node, 64, "join", token, "--jsno"))
        self.assertIn("box", hq.command("site", "revoke", f"“{token[:70]}", f"{token[70:]}”").stdout)

        founder, guest = self.machine("founder"), self.machine("guest")
        founder.command("cluster", "init")
        invitation = founder.command("cluster", "invite", "--address", "127.0.0.1:4891").stdout
        mail = "Run:\n" + "".join(f"> {line}\r\n" for line in textwrap.wrap(f"`{invitation}`", 72)) + "Thanks\n"
        self.assertEqual([join(guest, mail, "--if-missing")["changed"] for _ in range(2)], [True, False])
        self.assertIn("--if-missing", self.fails(guest, 73, "join", "-", stdin=invitation))

    def test_the_node_uses_the_proxy_through_which_it_joined(self):
        hq = self.head_office('[tls]\nnames = ["hq.test"]\n')
        token = self.add_site("shop", "--parent", f"https://hq.test:{hq.port}")
        first, second = self.serve(Tunnel(hq)), self.serve(Tunnel(hq))
        node = self.machine("box")
        closed = node.environment["HTTPS_PROXY"]
        node.environment["HTTPS_PROXY"] = first.url.replace("//", "//shop:hunter2@")
        output = node.command("join", token).stdout
        self.assertIn(f"saved the proxy {first.url}", output)
        del node.environment["HTTPS_PROXY"]
        node.start()
        wait_until(lambda: site_of(hq, "shop")["state"] == "ok", "the node reports through the proxy")
        shown = node.command("config", "show").stdout
        self.assertIn(f"# Saved by edgenode join:\n# https_proxy={first.url}\n", shown)
        self.assertNotIn("hunter2", output + shown + node.log)
        holders = [file for file in data(node).rglob("*") if file.is_file() and b"hunter2" in file.read_bytes()]
        self.assertEqual({file.stat().st_mode & 0o777 for file in holders}, {0o600})

        self.fails(node, 69, "join", token, "--proxy", closed)
        self.assertEqual(join(node, token)["proxy"], first.url)
        self.assertEqual([join(node, token, "--proxy", second.url)["changed"] for _ in range(2)], [True, False])
        node.wait_for_log_match("reloaded the configuration.*upstream")
        node.configure(f'[upstream]\nproxy = "{first.url}"\n')
        self.assertIn("overridden by upstream.proxy", node.command("config", "show").stdout)

    @at_date_of("saved-proxy")
    def test_a_released_enrollment_has_its_proxy(self):
        node = self.machine("box")
        del node.environment["HTTPS_PROXY"]
        (data(node) / "site").mkdir(parents=True)
        shutil.copy(ROOT / "Tests/Data/releases/saved-proxy/enrollment.json", data(node) / "site")
        self.assertIn("# https_proxy=http://proxy.corp.example:3128\n# no_proxy=.lan", node.command("config", "show").stdout)
