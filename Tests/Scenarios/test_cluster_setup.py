"""One command on each machine, or one file on all of them, makes a cluster (docs/clusters.md)."""

import json
import os
import pty
import re
import subprocess

from harness import PROGRAM, ROOT, Scenario, wait_until
from networks import Namespace, Network, isolate
from ports import free_network, free_port
from requirements import needs_root


def peers(node):
    return json.loads(node.command("peers", "--json", check=False).stdout or "{}")


def alive(node):
    return sorted(peer["name"] for peer in peers(node).get("peers", []) if peer["state"] == "alive")


def findings(node, subject):
    found = json.loads(node.command("doctor", "--offline", "--json", check=False).stdout)
    return [(finding["verdict"], f"{finding['text']}; {finding.get('remedy')}") for finding in found if finding["subject"] == subject]


@needs_root
class Machines(Scenario):
    """Each node has a network namespace, the default ports and no systemd."""

    def setUp(self):
        self.lan = Network(self, "10.9.0")

    def host(self):
        host = Namespace(self)
        host.run("ip link set lo up")
        self.lan.attach(host)
        return host

    def machine(self, name, configuration=""):
        node, host = self.node(), self.host()
        node.host, node.address = host, host.address
        node.program = node.write("edgenode", f'#!/bin/sh\nexec nsenter -t {host.pid} -n {PROGRAM} "$@"\n')
        node.program.chmod(0o700)
        del node.environment["EDGENODE_NODE_LISTEN"]
        node.environment["EDGENODE_NODE_NAME"] = name
        node.configure(configuration + '[[registry.upstream]]\nname = "docker.io"\nurl = "http://127.0.0.1:5000"\n')
        return node

    def test_one_command_on_each_machine(self):
        first, second, third = nodes = [self.machine(f"edge{number}") for number in (1, 2, 3)]
        first.start()
        second.start()
        output = first.command("cluster", "init", "--start", "--zone", "oslo").stdout
        self.assertRegex(output, r"(?s)the node is running.*not shared.*until 20.*zone oslo, fetch .* during an outage\.\n")
        token = re.search(r"(?m)^  echo (\S+) \| sudo edgenode join - --start$", output)[1]
        self.assertIn("met 1 member: edge1", second.command("join", "-", "--start", stdin=token).stdout)

        # The token has only the first machine's address.
        first.stop()
        output = third.command("join", token, "--start", "--seed", "10.9.0.99:4891", "--seed", second.address).stdout
        self.assertIn("next: start the node with: edgenode run --config", output)
        third.start()
        again = json.loads(third.command("join", token, "--start", "--seed", second.address, "--json").stdout)
        self.assertEqual([again[key] for key in ("changed", "running", "met", "zone", "shares_private")], [False, True, True, "oslo", False])
        self.assertEqual(third.log.count("serving url"), 1)
        client = self.host()
        for key in "client_command", "go_command":
            download = again[key].partition(" | ")[0]
            client.run(f"script=$({download})" + "".join(f'; echo "$script" | grep -qF http://{node.address}:4890' for node in nodes))

        first.start()
        wait_until(lambda: alive(first) == ["edge2", "edge3"], "the first machine returns")
        shared = json.loads(first.command("cluster", "init", "--start", "--share-private", "--json").stdout)
        self.assertTrue(shared["changed"] and shared["shares_private"])
        for node in nodes:
            wait_until(lambda n=node: [peers(n).get(key) for key in ("zone", "roles", "trust")] == ["oslo", ["private"], "trusted"], "all nodes share")
        self.assertFalse(json.loads(first.command("cluster", "init", "--start", "--json").stdout)["changed"])

        late = self.machine("edge4")
        first.command("cluster", "revoke", shared["token"])
        late.start()
        refused = late.command("join", shared["token"], "--start", check=False)
        self.assertEqual(refused.returncode, 77, refused)
        self.assertIn("revoked", refused.stderr)

    def test_the_lan_is_the_last_of_many_networks(self):
        first, second, third = nodes = [self.machine(f"edge{number}") for number in (1, 2, 3)]
        for number, node in enumerate(nodes, 1):
            addresses = [f"10.{20 + number}.{network}.1" for network in range(5)] + [node.address]
            node.host.run("ip address flush dev eth0" + "".join(f"; ip address add {address}/24 dev eth0" for address in addresses))
        first.start()
        second.start()
        token = json.loads(first.command("cluster", "init", "--start", "--json").stdout)["token"]
        # A node that is not running lists the token's addresses.
        self.assertIn(f"url=http://{first.address}:", json.loads(third.command("join", token, "--start", "--json").stdout)["client_command"])

        def commands_use_the_lan():
            return f"'http://{second.address}:" in json.loads(second.command("join", token, "--start", "--json").stdout)["client_command"]

        wait_until(commands_use_the_lan, "the command for clients has the address on the LAN", 60)

    def test_the_example_file_on_all_machines(self):
        example = "".join(re.findall(r"(?m)^#   (.*\n)", (ROOT / "cluster.example.toml").read_text().partition("\n\n")[0]))
        self.assertIn(example, (ROOT / "docs/clusters.md").read_text().replace("\n\n[cluster]", "\n[cluster]"))
        file = self.node().folder / "join.token"
        text = example.replace("10.0.0.", "10.9.0.1").replace("/etc/edgenode/join.token", str(file))
        self.host()
        first, second, third = (self.machine(f"edge{number}", text) for number in (1, 2, 3))
        second.start()
        self.assertIn("does not exist", second.command("config", "check").stderr)
        self.assertEqual([verdict for verdict, _ in findings(second, "cluster")], ["warning"])
        self.assertRegex(second.command("status").stdout, r"cluster +cluster.seeds has no effect yet")
        file.touch(mode=0o600)
        file.write_text("edgenode-join-v1:AAAA")
        wait_until(lambda: "truncated" in second.command("status").stdout, "the unusable token is reported")
        self.assertEqual(first.command("cluster", "init", "--token-file", file, check=False).returncode, 73)
        file.unlink()

        first.start()
        self.assertNotIn("edgenode-join-v1", first.command("cluster", "init", "--zone", "oslo", "--token-file", file).stdout)
        self.assertEqual(file.stat().st_mode & 0o777, 0o600)
        wait_until(lambda: alive(second) == ["edge1"], "the running nodes meet while the third is off")
        first.stop()
        third.start()
        wait_until(lambda: alive(third) == ["edge2"], "a new node finds the cluster without its creator")
        self.assertEqual([peers(third)[key] for key in ("zone", "trust", "refused", "refusedBy")], ["oslo", "trusted", [], []])
        self.assertEqual(second.command("config", "check").stderr, "")
        self.assertNotIn("PROBLEM", second.command("status").stdout)


class Commands(Scenario):
    def member(self, more=""):
        node = self.node()
        node.configure(f'[cluster]\nlisten = "{free_network()}.1:22891"\n{more}')
        return node

    def test_seeds_without_a_membership_are_reported(self):
        node = self.member(f'seeds = ["127.0.0.1:{free_port()}"]\n')
        expected = "cluster.seeds has no effect, because this node is not a member"
        self.assertIn(expected, node.command("config", "check").stderr)
        node.start()
        node.wait_for_log(expected)
        self.assertRegex(node.command("status").stdout, f"PROBLEM.*{expected}.*cluster init --start")
        doctor = node.command("doctor", "--offline", check=False)
        self.assertEqual((doctor.returncode, doctor.stdout.count(expected)), (1, 1))

    def test_a_token_file_of_another_cluster_is_reported(self):
        other = self.member()
        other.command("cluster", "init", "--token-file", other.folder / "token")
        node = self.member(f'join_token_file = "{other.folder}/token"\n')
        node.command("cluster", "init")
        self.assertIn("this node is in another cluster", node.command("config", "check").stderr)

    def test_a_computer_without_a_node_creates_token_files(self):
        laptop, node = self.member(), self.member()
        words = "cluster", "init", "--token-file", laptop.folder / "token"
        self.assertIn("repeat this command with --share-private", laptop.command(*words).stdout)
        laptop.command(*words, "--share-private")
        node.environment["EDGENODE_CLUSTER_JOIN_TOKEN_FILE"] = str(laptop.folder / "token")
        node.start()
        self.assertEqual([peers(node)[key] for key in ("roles", "trust", "peers")], [["private"], "trusted", []])
        self.assertEqual(findings(node, "seed"), [])

    def test_a_terminal_is_asked_whether_to_share_and_joiners_inherit_the_answer(self):
        first, second = self.member(), self.member()
        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        self.addCleanup(os.close, terminal)
        os.write(keyboard, b"maybe\ny\n")
        words = [PROGRAM, "cluster", "init", "--start", "--config", first.folder / "cluster.toml"]
        output = subprocess.run(words, env=first.environment, stdin=terminal, stderr=terminal, stdout=subprocess.PIPE, text=True, timeout=60, check=True).stdout
        self.assertIn("read all of their private content", output)
        token = re.search(r"echo (\S+)", output)[1]
        self.assertEqual(second.command("join", token, "--start", "--no-share-private", check=False).returncode, 64)
        joined = json.loads(second.command("join", token, "--start", "--json").stdout)
        self.assertEqual([joined[key] for key in ("changed", "shares_private", "running", "met")], [True, True, False, False])

    def test_a_revoked_node_is_told_how_to_join_again(self):
        first, second = self.member(), self.member()
        first.command("cluster", "init")
        second.command("join", "-", stdin=first.command("cluster", "invite").stdout)
        first.start()
        second.start()
        wait_until(lambda: alive(first), "the nodes meet")
        first.command("cluster", "revoke", second.command("key").stdout.strip())
        wait_until(lambda: peers(second).get("refusedBy"), "the revoked node is rejected")
        token = first.command("cluster", "invite").stdout
        for options, status in ([], 73), (["--start"], 77), (["--if-missing"], 77):
            result = second.command("join", "-", *options, stdin=token, check=False)
            self.assertEqual(result.returncode, status, result)
            self.assertRegex(result.stderr, r"(?s)edgenode cluster leave.*delete node.key")
        self.assertIn("delete node.key", findings(second, "membership")[0][1])

        second.stop()
        second.command("cluster", "leave")
        (second.folder / ".local/share/edgenode/node.key").unlink()
        second.command("join", "-", stdin=token)
        second.start()
        self.assertRegex(second.command("join", "-", "--start", stdin=token).stdout, r"(?s)met 1 member.*cluster grant \S+ private")

    def test_logout_names_the_missing_single_sign_on(self):
        result = self.node("").command("logout", "--user", "corp/alice", check=False)
        self.assertEqual(result.returncode, 69, result)
        self.assertIn("this node has no single sign-on", result.stderr)

    def test_bad_input_changes_nothing(self):
        first, second = self.member(), self.member()
        token = json.loads(first.command("cluster", "init", "--start", "--json").stdout)["token"]
        for node, words, cause in (
            (first, ["cluster", "init", "--start", "--zone", "bergen"], "already in the zone default"),
            (second, ["cluster", "init", "--start", "--zone", "Oslo"], "not a valid zone"),
            (second, ["cluster", "init", "--start", "--valid", "0s"], "--valid"),
            (second, ["cluster", "init", "--share-private"], "need --start"),
            (second, ["join", token, "--start", "--seed", "http://edge1"], "--seed: invalid address"),
            (second, ["join", token, "--start", "--seed", "edge1,edge2"], "repeat the option"),
            (second, ["join", token, "--start", "--share-private"], "does not share"),
            (second, ["join", token, "--seed", "edge1"], "need --start"),
        ):
            result = node.command(*words, check=False)
            self.assertEqual(result.returncode, 64, result)
            self.assertIn(cause, result.stderr)
        self.assertFalse((second.folder / "conf.d").exists())
        self.assertIn("next: start or restart the node", second.command("join", token).stdout)
        self.assertIn("root key", second.command("cluster", "init", "--start", check=False).stderr)


@needs_root
class Alone(Scenario):
    def test_a_join_says_that_it_has_met_nobody(self):
        isolate(self)
        first, second = self.node(), self.node('[cluster]\nlisten = "127.0.0.2:4891"\n')
        first.configure('[cluster]\nlisten = "127.0.0.1:4891"\n')
        token = json.loads(first.command("cluster", "init", "--start", "--json").stdout)["token"]
        result = second.command("join", token, "--start", "--json")
        self.assertEqual([json.loads(result.stdout)[key] for key in ("running", "met")], [True, False])
        self.assertIn("has not met another member", result.stderr)
