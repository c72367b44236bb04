"""Lasting faults become problems in `status` and `fleet`, and end when fixed (docs/reference/monitoring.md#deadlines)."""

import json
import os
import shutil
import struct
import subprocess
import tempfile
from pathlib import Path

from client_nodes import ClientNodeScenario
from cluster import ClusterScenario, alive_peers
from full_stores import MIB, RESERVE, data_directory, mount_disk
from harness import ROOT, Scenario, wait_until
from networks import isolate
from requirements import V060, needs_root, needs_v060
from rollouts import key_of, progress, site_of, wait_until_ok
from runners import start_runner
from test_blocked_udp import nft
from upstreams import Image

HOUR, DAY = 3600, 86_400
POSTPONING = "[ ! -e busy ] || exit 75"


def problems(node):
    report = json.loads(node.command("status", "--json", check=False).stdout)["node"]
    return {problem["code"]: problem for problem in report["active_problems"]}


def doctor_verdicts(node, code):
    findings = json.loads(node.command("doctor", "--offline", "--json", check=False).stdout)
    return [(finding["subject"], finding["verdict"]) for finding in findings if finding.get("code") == code]


class HealthScenario(Scenario):
    """All nodes share one wall clock, which the test advances."""

    def setUp(self):
        super().setUp()
        self.clock = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", self.clock / "clock.so", ROOT / "scripts/cluster/clock.c"], check=True)
        (self.clock / "offset").write_bytes(bytes(8))
        self.offset = 0

    def node(self, configuration=None):
        node = super().node()
        node.environment.update(LD_PRELOAD=str(self.clock / "clock.so"), CLOCK_OFFSET_FILE=str(self.clock / "offset"))
        if configuration is not None:
            node.configure(configuration)
            node.start()
        return node

    def advance(self, seconds):
        self.offset += seconds
        with open(self.clock / "offset", "r+b") as file:
            file.write(struct.pack("q", self.offset))

    def overdue(self, node, code, step=600):
        """Lets time pass until the node has the problem, and returns it."""

        def find():
            if not (problem := problems(node).get(code)):
                self.advance(step)
            return problem

        return wait_until(find, f"the node has {code}")

    def assert_stays_healthy(self, node):
        for _ in range(4):
            self.advance(HOUR)
            self.assertEqual(problems(node), {})

    def ends(self, node, code):
        wait_until(lambda: code not in problems(node), f"{code} ends")


class ShopScenario(HealthScenario, ClientNodeScenario):
    def fleet_shows(self, problem, state):
        def is_shown():
            return problem["text"] in " ".join(self.hq.command("fleet").stdout.split()) and site_of(self.hq, "shop")["state"] == state

        try:
            wait_until(is_shown, f"fleet shows {problem['code']}, and the state {state}")
        except AssertionError as error:
            error.add_note(self.hq.command("fleet").stdout)
            for node in getattr(self, "members", []):
                error.add_note(f"{node.name}:\n{node.log[-2000:]}")
            raise

    def fleet_clears(self, problem):
        wait_until(lambda: problem["code"] not in json.dumps(site_of(self.hq, "shop")), f"{problem['code']} ends at the head office")
        wait_until_ok(self.hq, "shop")


class Machine(HealthScenario):
    def test_exposed_files_are_problems_until_the_remedy_has_run(self):
        node = self.node("")
        self.assert_stays_healthy(node)
        data_directory(node).chmod(0o707)
        self.advance(DAY)
        self.assertEqual(problems(node), {})
        problem = self.overdue(node, "data_directory_exposed")
        self.assertEqual(doctor_verdicts(node, problem["code"]), [("data folder", "PROBLEM")])
        subprocess.run(problem["remedy"], shell=True, check=True)
        self.ends(node, problem["code"])

        (data_directory(node) / "node.key").chmod(0o644)
        self.overdue(node, "node_key_unusable")
        (data_directory(node) / "node.key").chmod(0o600)
        self.ends(node, "node_key_unusable")

    def test_a_configuration_that_nobody_reloads_is_checked_too(self):
        node = self.node("")
        node.configure(f'[upstream]\nca_files = ["{node.folder}/missing.pem"]\n')
        self.assertEqual(problems(node), {})
        self.assertIn("missing.pem", self.overdue(node, "configuration_rejected")["text"])
        self.assertNotIn("missing.pem", node.ask("GET", "/readyz").body.decode())
        node.configure("")
        self.ends(node, "configuration_rejected")

    def test_a_clock_that_was_set_back(self):
        node = self.node("")
        self.advance(-20 * 365 * DAY)
        self.overdue(node, "clock_set_back")
        self.advance(-self.offset)
        self.ends(node, "clock_set_back")


class Configuration(ShopScenario):
    def test_a_file_that_reload_has_rejected(self):
        self.head_office()
        shop = self.enrolled_shop("shop")
        valid = (shop.folder / "cluster.toml").read_text()
        shop.write("cluster.toml", valid + '[store]\ncapacty = "2 GiB"\n')
        self.assertEqual(shop.command("reload", check=False).returncode, 78)
        problem = self.overdue(shop, "configuration_rejected")
        self.assertIn("store.capacty", problem["text"])
        self.fleet_shows(problem, "problem")
        self.assertEqual(self.hq.command("site", "doctor", "shop", "--offline", check=False).stdout.count("store.capacty"), 1)

        shop.write("cluster.toml", valid)
        shop.command("reload")
        self.ends(shop, problem["code"])
        self.fleet_clears(problem)

    @needs_v060
    def test_a_head_office_of_release_060_shows_the_new_code(self):
        hq = self.head_office()
        token = self.add_site("shop")
        hq.stop()
        hq.program = V060
        hq.start()
        shop = self.join(token, "shop-1")
        wait_until_ok(hq, "shop")
        shop.write("cluster.toml", "[store\n")
        self.overdue(shop, "configuration_rejected")
        wait_until(lambda: "configuration_rejected" in hq.command("fleet").stdout and site_of(hq, "shop")["state"] == "problem", "fleet names the code")


@needs_root
class Disk(ShopScenario):
    def machine(self, name, more=""):
        node = super().machine(name, more)
        mount_disk(self, node, 96 * MIB)
        return node

    def leave_free(self, node, size):
        with open(data_directory(node) / "other.log", "ab") as file:
            os.posix_fallocate(file.fileno(), file.tell(), shutil.disk_usage(data_directory(node)).free - size)

    def test_another_program_fills_the_disk(self):
        self.head_office()
        shop = self.enrolled_shop("shop")
        self.leave_free(shop, RESERVE + 6 * MIB)
        self.assert_stays_healthy(shop)
        self.leave_free(shop, RESERVE - 2 * MIB)
        self.fleet_shows(self.overdue(shop, "disk_low"), "ok")
        self.leave_free(shop, 2 * MIB)
        problem = self.overdue(shop, "disk_full")
        self.fleet_shows(problem, "problem")
        self.assertEqual(doctor_verdicts(shop, "disk_full"), [("disk", "PROBLEM")])
        self.leave_free(shop, MIB)
        self.advance(HOUR)
        self.assertEqual(problems(shop)["disk_full"], problem)

        (data_directory(shop) / "other.log").unlink()
        self.ends(shop, "disk_full")
        self.fleet_clears(problem)


@needs_root
class Neighbors(ShopScenario):
    def test_a_firewall_separates_the_nodes_of_a_site(self):
        isolate(self)
        self.head_office()
        self.enrolled_site(count=2)
        first = self.members[0]
        ports = ", ".join(node.environment["EDGENODE_CLUSTER_LISTEN"].rpartition(":")[2] for node in self.members)
        nft("add table ip firewall; add chain ip firewall input { type filter hook input priority 0; }")
        nft("; ".join(f"add rule ip firewall input meta l4proto {{ tcp, udp }} th {end} {{ {ports} }} drop" for end in ("sport", "dport")))
        wait_until(lambda: alive_peers(first) == 0, "the neighbor is down")
        self.assertNotIn("neighbors_unreachable", problems(first))
        problem = self.overdue(first, "neighbors_unreachable")
        self.assertIn("cannot reach shop-2", problem["text"])
        self.fleet_shows(problem, "ok")

        nft("flush chain ip firewall input")
        self.ends(first, problem["code"])
        self.fleet_clears(problem)


class Members(HealthScenario, ClusterScenario):
    def test_a_cluster_of_one_is_healthy(self):
        (node,) = self.cluster(1, "")
        self.assert_stays_healthy(node)

    def test_a_member_is_alone_until_its_seed_returns(self):
        first, second = self.cluster(2, "")
        first.process.kill()
        first.process.wait()
        self.assertEqual(self.overdue(second, "member_alone")["severity"], "warning")
        second.stop()
        second.start()
        self.overdue(second, "member_alone")
        first.start()
        self.ends(second, "member_alone")

    def test_a_revoked_member_joins_again(self):
        first, second = self.cluster(2, "")
        first.command("cluster", "revoke", key_of(second))
        problem = self.overdue(second, "member_rejected", step=60)
        self.assertRegex(problem["text"], "its key is revoked")
        self.assertEqual(doctor_verdicts(second, "member_rejected"), [("membership", "PROBLEM")])
        self.assert_stays_healthy(first)

        self.assertRegex(problem["remedy"], "cluster invite.*cluster leave.*node.key")
        token = first.command("cluster", "invite").stdout
        second.stop()
        second.command("cluster", "leave")
        (data_directory(second) / "node.key").unlink()
        second.command("join", "-", stdin=token)
        second.start()
        self.wait_for_peers([first, second])
        self.assertNotIn("member_rejected", problems(second))


class Runners(ShopScenario):
    def setUp(self):
        super().setUp()
        self.head_office()
        self.client_token = self.enrolled_site()

    def release(self, number):
        repository = f"{self.hq.host}/site/till"
        self.expect(self.hq.push(repository, "stable", Image(number), self.hq.ci), 201)
        self.hq.command("rollout", "create", "till", "--from", f"{repository}:stable", "--to", "shop")

    def wait_for_run(self, revision):
        def has_run():
            now = progress(self.hq, "shop")
            return (now.get("active_revision"), now.get("run", {}).get("state")) == (revision, "succeeded")

        wait_until(has_run, f"revision {revision} has run")

    def check_dead_runner(self, node):
        runner = start_runner(self, node)
        self.release(1)
        self.wait_for_run(1)
        runner.kill()
        runner.wait()
        self.fleet_shows(self.overdue(node, "runner_stopped", step=HOUR), "ok")
        self.release(2)
        problem = self.overdue(node, "rollout_not_run", step=0)
        self.fleet_shows(problem, "problem")

        runner = start_runner(self, node)
        self.wait_for_run(2)
        self.fleet_clears(problem)
        runner.kill()
        runner.wait()
        self.overdue(node, "runner_stopped", step=HOUR)
        node.command("rollout", "run", "till", "--retire")
        self.assertNotIn("runner_stopped", problems(node))

    def check_postponing_program(self, node):
        (node.folder / "busy").touch()
        start_runner(self, node, script=POSTPONING)
        self.release(1)
        wait_until(lambda: "to try again" in progress(self.hq, "shop").get("detail", ""), "the program postpones")
        self.advance(2 * DAY)
        self.assertNotIn("rollout_postponed", problems(node))
        # The wait outlasts a machine that is switched off at night.
        node.stop()
        self.advance(DAY)
        node.start()
        self.assertNotIn("rollout_postponed", problems(node))
        start = self.offset
        problem = self.overdue(node, "rollout_postponed", step=300)
        self.assertLess(self.offset - start, DAY)
        self.fleet_shows(problem, "problem")

        (node.folder / "busy").unlink()
        self.wait_for_run(1)
        self.fleet_clears(problem)

    def test_a_dead_runner_on_a_node(self):
        self.check_dead_runner(self.members[0])

    def test_a_dead_runner_on_a_client_node(self):
        self.check_dead_runner(self.till(self.client_token))

    def test_a_postponing_program_on_a_node(self):
        self.check_postponing_program(self.members[0])

    def test_a_postponing_program_on_a_client_node(self):
        self.check_postponing_program(self.till(self.client_token))

    def test_a_runner_that_stopped_before_the_upgrade_is_a_warning(self):
        node = self.members[0]
        runner = start_runner(self, node)
        self.release(1)
        self.wait_for_run(1)
        runner.kill()
        runner.wait()
        node.stop()
        file = data_directory(node) / "fleet/runs.json"
        records = json.loads(file.read_text())
        del records["till"]["hasPolled"]
        file.write_text(json.dumps(records))
        file.with_name("runs.json.copy").unlink(missing_ok=True)
        node.start()
        self.release(2)
        wait_until(lambda: progress(self.hq, "shop").get("active_revision") == 2, "revision 2 is active")
        self.overdue(node, "runner_stopped", step=HOUR)
        self.assertNotIn("rollout_not_run", problems(node))

    def test_a_long_program_is_a_warning_even_if_a_revision_waits(self):
        node = self.members[0]
        (node.folder / "block").touch()
        start_runner(self, node)
        self.release(1)
        wait_until((node.folder / "runs").exists, "the program starts")
        self.release(2)
        wait_until(lambda: progress(self.hq, "shop").get("active_revision") == 2, "revision 2 is active")
        self.overdue(node, "runner_stopped", step=HOUR)
        self.assertNotIn("rollout_not_run", problems(node))
        (node.folder / "block").unlink()
        self.ends(node, "runner_stopped")

    def test_a_rollout_without_a_runner_is_healthy(self):
        self.release(1)
        wait_until(lambda: progress(self.hq, "shop").get("state") == "complete", "the rollout is complete")
        self.assert_stays_healthy(self.members[0])
