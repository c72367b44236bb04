"""What the head office and the members know about client nodes, and how their runs count (docs/client-nodes.md)."""

import json
import re
import shutil
import statistics
import time

from client_nodes import (
    OPEN_TO_CLIENTS,
    ClientNodeScenario,
    data_directory,
    member_in_use,
)
from dates import at_date_of
from harness import ROOT, basic, token, token_table, wait_until
from layer_updates import Link
from requirements import LATEST, needs_latest
from rollouts import FAST, key_of, site_of
from runners import start_runner
from test_second_node import NodesScenario
from upstreams import Image
from wan import WanNode, WanScenario

RELEASED = ROOT / "Tests/Data/releases/client-lists"
HOSTED = '[[registry.hosted]]\nname = "site"\npush = ["anyone"]\npull = ["anyone"]\n'


def machines(node, site="", login=None):
    """The machines of a site or the client nodes of a cluster, by name."""
    reply = node.ask("GET", "/api/v1/fleet/machines" + (f"?site={site}" if site else ""), login)
    return {machine["name"]: machine for machine in json.loads(reply.body)["machines"]} if reply.status == 200 else {}


class FleetScenario(ClientNodeScenario):
    """`self.hq` is the head office, and `self.login` may read everything there."""

    login = None

    def head_office(self, more="", **options):
        hq = super().head_office(more, **options)
        self.login = basic("admin", re.search(r"admin token\s+(\S+)", hq.setup_output)[1])
        return hq

    def shows(self, name, state, site="shop", office=None):
        def machine():
            found = machines(office or self.hq, site, self.login).get(name, {})
            return found.get("state") == state and found

        return wait_until(machine, f"{name} is {state}")

    def reaches(self, state, detail="", site="shop"):
        def found():
            sites = json.loads(self.hq.ask("GET", "/api/v1/fleet", self.login).body)["sites"]
            now = next(entry for entry in sites if entry["name"] == site)["rollouts"].get("till", {})
            return now.get("state") == state and detail in now.get("detail", "")

        try:
            wait_until(found, f"{site} is {state} {detail}", 60)
        except AssertionError as error:
            raise AssertionError(f"{error}: {site_of(self.hq, site)}") from None

    def add_runner(self, till, site="shop"):
        start_runner(self, till)
        wait_until(lambda: machines(self.hq, site, self.login).get(till.name, {}).get("releases"), f"the runner of {till.name} is known")

    def release(self, number, *options, to="shop"):
        self.expect(self.hq.push("site/till", str(number), Image(f"build {number}"), getattr(self.hq, "ci", None)), 201)
        self.hq.command("rollout", "create", "till", "--from", f"site/till:{number}", "--to", to, *options)

    def wait(self, *options):
        return self.hq.command("rollout", "wait", "till", "--timeout", "60s", *options, check=False)


class Releases(FleetScenario):
    def test_a_failed_run_stops_the_canary_and_a_till_that_is_off_holds_up_nothing(self):
        hq = self.head_office(token_table("viewer"))
        client_token = self.enrolled_site()
        first, second = (self.till(client_token, name) for name in ("till-1", "till-2"))
        for till in first, second:
            self.add_runner(till)
        (second.folder / "block").touch()
        self.release(1, "--canary", "shop")
        self.reaches("waiting", "for the program to succeed on till-2")
        (second.folder / "block").unlink()
        self.assertEqual(self.wait("--run").returncode, 0)
        self.assertTrue(json.loads(hq.command("fleet", "--json").stdout)["rollouts"][0]["promoted"])

        (second.folder / "crash").touch()
        self.release(2, "--canary", "shop")
        self.reaches("failed")
        second.stop()
        self.shows("till-2", "off")
        result = self.wait()
        self.assertEqual(result.returncode, 1)
        self.assertIn("stopped at the canary shop: the program exited with status 3 on till-2: no database", result.stderr)

        hq.command("rollout", "rollback", "till")
        result = self.wait("--run")
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertIn("run by 1 of 2 client nodes (1 off)", result.stdout)
        text = hq.command("site", "show", "shop").stdout
        self.assertRegex(text, r"shop-1 +node +on .* no runner, serves 3 \(till:1\)")
        self.assertRegex(text, r"till-1 +client +on .* shop-1 +3 \(till:1\)\n")
        self.assertRegex(text, r"till-2 +client +off .* shop-1 +1 \(till:1\), 3 \(till:1\) is pending")
        listed = {machine["name"]: machine for machine in self.site("show", "shop")["sites"][0]["machines"]}
        self.assertEqual(listed["till-1"]["releases"]["till"]["revision"], 3)
        self.assertEqual(listed["till-1"]["version"], listed["shop-1"]["version"])
        self.assertIn("3 (till:1) is pending", hq.ask("GET", "/?site=shop", self.login).body.decode())
        for path in "/?site=shop", "/api/v1/fleet/machines?site=shop":
            self.assertNotIn(b"till:1", self.expect(hq.ask("GET", path, token("viewer")), 200).body)

        site = site_of(hq, "shop")
        self.assertEqual((site["state"], [node["name"] for node in site["nodes"]]), ("ok", ["shop-1"]))
        self.assertIn("2 client nodes: 1 on, 1 off", hq.command("fleet").stdout)
        self.assertIn(b'edgenode_site_client_nodes{site="shop",state="off"} 1', hq.ask("GET", "/metrics", self.login).body)

        self.members[0].stop()
        self.site("remove", "shop", "--node", "till-2")
        self.assertEqual(set(machines(hq, "shop", self.login)), {"shop-1", "till-1"})


class Members(FleetScenario):
    def test_every_member_lists_the_client_nodes_of_the_cluster(self):
        self.till(self.seed_list_site(2))
        for member in self.members:
            wait_until(lambda member=member: "till-1" in machines(member), f"{member.name} lists the till")
            self.assertRegex(member.command("peers").stdout, r"CLIENT NODE .*\ntill-1 +on ")
            self.assertIn(b"till-1", member.ask("GET", "/").body)
        listing = json.loads(self.members[0].command("peers", "--json").stdout)
        self.assertEqual(([till["name"] for till in listing["clientNodes"]], len(listing["peers"])), (["till-1"], 1))


@at_date_of("client-lists")
class StoredLists(FleetScenario):
    def test_the_stored_lists_open(self):
        self.hq = hq = self.node()
        shutil.copytree(RELEASED / "office", data_directory(hq))
        hq.configure('[node]\nname = "hq"\n' + token_table("root", "admin"))
        hq.start()
        found = machines(hq, "shop", token("root"))
        expected = json.loads((RELEASED / "machines.json").read_text())
        self.assertEqual({name: {key: found[name][key] for key in machine} for name, machine in expected.items()}, expected)

        # A head office that has lost the lists takes the released message.
        hq.stop()
        (data_directory(hq) / "fleet/client-lists").unlink()
        hq.start()
        self.assertEqual(site_of(hq, "shop")["client_nodes"]["unknown"], len(expected))
        query = (RELEASED / "query").read_text().strip()
        self.expect(hq.ask("GET", f"/api/v1/fleet/sync?{query[:-9]}"), 422)
        self.expect(hq.ask("GET", f"/api/v1/fleet/sync?{query}"), 200)
        self.assertLessEqual(set(expected), set(machines(hq, "shop", token("root"))))


class Faults(FleetScenario):
    def test_a_canary_waits_for_tills_that_are_all_off_or_unknown(self):
        hq = self.head_office()
        till = self.till(self.enrolled_site())
        self.add_runner(till)
        till.stop()
        self.shows("till-1", "off")
        self.release(1)
        self.assertEqual(self.wait("--run").returncode, 0)
        self.release(2, "--canary", "shop")
        self.reaches("waiting", "for a runner, because all are switched off: till-1")

        # The head office loses the list, and the site's node sends it again.
        hq.stop()
        (data_directory(hq) / "fleet/client-lists").write_text("corrupt")
        hq.start()
        self.shows("till-1", "off")
        self.assertFalse(json.loads(hq.command("rollout", "status", "till", "--json").stdout)["rollout"]["promoted"])
        self.start_till(till)
        self.assertEqual(self.wait("--run").returncode, 0)

        self.members[0].stop()
        self.shows("till-1", "unknown")
        hq.process.terminate()
        hq.process.wait()
        hq.start()
        self.assertEqual(self.shows("till-1", "unknown")["releases"]["till"]["revision"], 2)

    def test_a_till_moves_to_another_node_and_another_site(self):
        hq = self.head_office()
        other_token = self.enrolled_site("depot")
        till = self.till(self.enrolled_site("shop", 2))
        used, spare = sorted(self.members, key=lambda member: member.port != member_in_use(till))
        self.assertEqual(self.shows("till-1", "on")["reports_to"], used.name)
        used.stop()
        wait_until(lambda: self.shows("till-1", "on")["reports_to"] == spare.name, "the till has moved")

        copy = self.new_till()
        shutil.copytree(data_directory(till), data_directory(copy), ignore=shutil.ignore_patterns("store", "*.sock", "*.lock"))
        self.start_till(copy)
        cloned = "several machines use the key of this client node"
        wait_until(lambda: f"\n  till-1: {cloned}" in hq.command("site", "show", "shop").stdout, "the till's problem is listed")
        self.assertIn(f"shop (till-1): {cloned}", hq.command("fleet").stdout)
        for machine in till, copy:
            machine.stop()
        self.shows("till-1", "off")
        self.assertNotIn(cloned, hq.command("site", "show", "shop").stdout)

        till.command("join", "-", "--no-configure", stdin=other_token)
        self.start_till(till)
        # A join gives the till a new key, so its former site keeps an entry that can be removed by itself.
        self.assertNotEqual(self.shows("till-1", "on", site="depot")["key"], self.shows("till-1", "off")["key"])
        self.site("remove", "shop", "--node", "till-1")
        self.assertEqual([site for site in ("depot", "shop") if "till-1" in machines(hq, site, self.login)], ["depot"])


class HeadOfficeNodes(FleetScenario, NodesScenario):
    def test_the_second_node_of_the_head_office_knows_the_tills(self):
        first, second = self.head_office(FAST), self.new_machine("hq-2")
        early, late = (self.till(self.enrolled_site(site), f"till-{site}") for site in ("depot", "shop"))
        self.shows(early.name, "on", site="depot")
        self.shows(late.name, "on")
        late.stop()
        second.start()
        added = json.loads(first.command("setup", "--add-node", "127.0.0.1", "--json").stdout)
        second.command("join", "-", stdin=added["token"])
        self.shows(early.name, "on", site="depot", office=second)
        self.shows(late.name, "off", office=second)
        profile = data_directory(self.members[0]) / "site/enrollment.json"
        wait_until(lambda: f"127.0.0.1:{second.port}" in profile.read_text(), "the site learns the node")
        first.stop()
        self.start_till(late)
        self.shows(late.name, "on", office=second)


class Layouts(FleetScenario):
    """Sites that are configured by hand."""

    def office(self, program=None):
        self.hq = hq = self.node()
        hq.program = program or hq.program
        hq.configure('[node]\nname = "hq"\n' + HOSTED + token_table("root", "admin"))
        hq.start()
        self.login = token("root")
        return hq

    def below(self, parent):
        """The configuration of a node that gets its rollouts through a parent."""
        self.link = self.serve(Link(parent))
        return f'[upstream]\nparent = "{self.link.url}"\n[[registry.upstream]]\nname = "site"\n' + OPEN_TO_CLIENTS

    def shop(self, parent):
        """Starts a site of one node and one till, and returns the till."""
        member = self.member("shop", self.below(parent))
        member.environment["EDGENODE_FLEET_TRUSTED_KEYS"] = key_of(self.hq)
        member.command("cluster", "init", "--role", "private")
        del member.ask
        member.start()
        return self.till(member.command("cluster", "invite", "--client").stdout)

    def test_a_regional_parent_passes_the_tills_on(self):
        hq = self.office()
        region = self.node(f'[node]\nname = "region"\n{self.below(hq)}{FAST}trusted_keys = ["{key_of(hq)}"]\n')
        till = self.shop(region)
        self.add_runner(till)
        (till.folder / "crash").touch()
        self.release(1, "--canary", "shop")
        self.assertIn("status 3 on till-1", self.wait().stderr)

        hq.stop()
        (data_directory(hq) / "fleet/client-lists").unlink(missing_ok=True)
        hq.start()
        self.shows("till-1", "on")
        self.reaches("failed", "on till-1")

    def test_the_member_that_signs_counts_its_own_tills(self):
        till = self.till(self.seed_list_site(1, HOSTED + OPEN_TO_CLIENTS))
        self.hq = self.members[0]
        start_runner(self, till)
        wait_until(lambda: machines(self.hq).get("till-1", {}).get("releases"), "the runner is known")
        self.release(1, "--canary", "n1", to="*")
        self.assertEqual(self.wait("--run").returncode, 0)
        (till.folder / "crash").touch()
        self.release(2, "--canary", "n1", to="*")
        self.assertIn("status 3 on till-1", self.wait().stderr)

    @needs_latest
    def test_a_head_office_of_the_last_release_ignores_the_tills(self):
        hq = self.office(LATEST)
        till = self.shop(hq)
        start_runner(self, till)
        self.release(1)
        self.assertEqual(self.wait().returncode, 0)
        wait_until((till.folder / "runs").exists, "the till runs the release")
        self.assertEqual([site["state"] for site in json.loads(hq.command("fleet", "--json").stdout)["sites"]], ["ok"])
        time.sleep(3)
        before = self.link.count
        time.sleep(5)
        self.assertLess(self.link.count - before, 5000)


class Traffic(WanScenario):
    """Measures the costs that the simulated week of ClientNodeScheduleTests assumes, at a shop with 20 tills."""

    # A poll lasts for 3.7 seconds.
    SHORT = '[fleet]\ninterval = "1s"\n'

    def test_the_reports_of_twenty_tills_stay_within_their_budget(self):
        wan = self.wan()
        site = wan.site(more=self.SHORT)
        client_token = json.loads(wan.office.command("site", "token", site.name, "--client", "--json").stdout)["token"]
        tills = [WanNode(wan, site.lan, f"till-{number}", self.SHORT, wan.program) for number in range(20)]

        def shows(on, off):
            counts = {"on": on, "off": off}
            wait_until(lambda: counts.items() <= site.status().get("client_nodes", {}).items(), f"the head office shows {counts}")

        def measure(action, on, off):
            """Returns the bytes and the seconds from an action until the poll after its report has begun."""
            before, start = site.line.traffic(), time.monotonic()
            action()
            shows(on, off)
            time.sleep(1)
            return (site.line.traffic() - before).total, time.monotonic() - start

        for till in tills:
            till.command("join", "-", "--no-configure", stdin=client_token)
        for number, till in enumerate(tills[:17]):
            till.start()
            wait_until(lambda count=number: sum(site.status().get("client_nodes", {}).get(key, 0) for key in ("on", "off")) > count, "it reports")
            till.stop()
        shows(0, 17)
        idle = statistics.median(count / seconds for count, seconds in (measure(lambda: time.sleep(6.3), 0, 17) for _ in range(3)))

        def cost(samples):
            return statistics.median(count - idle * seconds for count, seconds in samples)

        # A new machine ends the poll, so its report needs a new connection, like each report of a node that does not poll.
        connection = cost([measure(till.start, number + 1, 17) for number, till in enumerate(tills[17:])])
        off = cost([measure(till.stop, 2 - number, 18 + number) for number, till in enumerate(tills[17:])])
        on = cost([measure(till.start, number + 1, 19 - number) for number, till in enumerate(tills[:5])])
        print(f"{on:.0f} bytes for a start, {off:.0f} for a stop, and {connection:.0f} with a new connection")
        # The week has as many starts as stops.
        self.assertLess((on + off) / 2, 3500)
        self.assertLess(connection, 16_000)
