"""The long poll that keeps a site online and brings it news (docs/fleet/rollouts.md)."""

import base64
import signal
import sys
import time
from functools import partial

from harness import ROOT, freeze, wait_until
from rollouts import fleet, site_of
from sites import SiteScenario
from upstreams import Image
from wan import WanScenario

sys.path.insert(0, str(ROOT / "scripts"))
from bench.simulated_site import SimulatedSite

# A poll lasts for 3.7 seconds, and a node is offline after 7.
SHORT = '[fleet]\ninterval = "1s"\n'
BUILDS = {number: Image(f"build {number}") for number in range(1, 4)}


def states(site):
    return {node["name"]: node["state"] for node in site.status()["nodes"]}


def quiet_traffic(site, seconds):
    """Returns the traffic of the first period of that length in which the site opens no connection."""
    for _ in range(4):
        before = site.line.traffic()
        time.sleep(seconds)
        used = site.line.traffic() - before
        if not used.connections and used.total < 2500:
            return used
    raise AssertionError(f"the site does not become quiet: {used}")


class QuietSite(WanScenario):
    def test_news_ends_a_poll_of_an_hour(self):
        wan = self.wan()
        site = wan.site(more='[fleet]\ninterval = "1h"\n')
        for number in 1, 2:
            # The first quiet period can contain the end of the previous exchange.
            quiet_traffic(site, 2)
            self.assertEqual(quiet_traffic(site, 5).total, 0)
            wan.office.publish("site/till:stable", BUILDS[number])
            wan.office.create_rollout("till", "site/till:stable")
            wan.office.wait_for_rollout("till", 30)
            self.assertTrue(site.node.serves("site/till:stable", BUILDS[number]))

        wan.office.write("conf.d/more.toml", '[[registry.hosted]]\nname = "tools"\n')
        wan.office.command("reload")
        names = next(site.node.folder.rglob("names.json"))
        wait_until(lambda: '"tools"' in names.read_text(), "the site learns the new registry", 30)

        wan.office.command("site", "set", "shop-1", "--label", "ring=first")
        wait_until(lambda: "applied the site's new profile" in site.node.log, "the site gets its label", 30)

        # A pending poll must not use up the 30 seconds that responses get to finish.
        wan.office.process.terminate()
        self.assertEqual(wan.office.process.wait(20), 0)
        wan.office.start()
        wan.office.command("fleet", "forget", "shop-1")
        wait_until(lambda: site.status()["state"] == "ok", "the site reports again", 60)

        wan.office.command("site", "remove", "shop-1")
        wait_until(lambda: "refuses this node's reports" in site.node.log, "the site learns of its removal", 30)

    def test_one_node_polls_for_three_and_another_takes_over(self):
        wan = self.wan()
        site = wan.site(nodes=3, more=SHORT)
        wait_until(lambda: set(states(site).values()) == {"ok"}, "the nodes meet")
        # Longer than a node stays online without a poll. Three polling nodes would get six replies.
        self.assertLessEqual(quiet_traffic(site, 7.5).replies, 3)
        self.assertEqual(set(states(site).values()), {"ok"})

        def key(node):
            entry = next(entry for entry in site.status()["nodes"] if entry["name"] == node.name)
            return base64.urlsafe_b64decode(entry["key"].split(":")[1] + "==")

        first, second, third = sorted(site.nodes, key=key)
        for frozen in first, third:
            # The kernel of a frozen node still acknowledges every packet.
            freeze(frozen.process)
            self.addCleanup(frozen.process.send_signal, signal.SIGCONT)
            wait_until(lambda name=frozen.name: states(site)[name] == "offline", f"{frozen.name} is offline", 40)
            wait_until(lambda: states(site)[second.name] != "offline", "the second node is online", 20)

        for frozen in first, third:
            frozen.process.send_signal(signal.SIGCONT)
        wait_until(lambda: set(states(site).values()) == {"ok"}, "all nodes are back")
        wan.office.publish("site/till:stable", BUILDS[1])
        wan.office.roll_out("till", "site/till:stable")
        for node in site.nodes:
            self.assertIn("complete", node.command("rollout", "list").stdout)


class Tickets(SiteScenario):
    def test_a_ticket_is_valid_once_and_only_for_a_new_report(self):
        office = self.head_office()
        office.write("conf.d/login.toml", "[access]\nrequire_login = true\n")
        office.command("reload")
        site = SimulatedSite("shop-a", interval_ms=100)
        report = site.report() + "&watch=1"
        ask = partial(office.ask, "GET")

        def poll(ticket, fields=""):
            return ask(f"/api/v1/fleet/poll?w={base64.urlsafe_b64encode(ticket).decode()}{fields}")

        reply = self.expect(ask(report, office.ci), 200).body
        first = reply[-29:-17]
        self.assertLess(len(ask(report, office.ci).body), len(reply) - 28, "a replayed report has opened a session")
        for fields in "&t=1.1", "&t=100.0", "&t=100.9999999", "&t=100.2&for=*":
            self.expect(poll(first, fields), 422)

        body = self.expect(poll(first, "&t=100.4"), 200).body
        self.assertEqual((len(body), body[:3]), (15, b"\0\0\1"))
        self.assertEqual(poll(first).body, b"\3" + bytes(12))

        wait_until(lambda: site_of(office, "shop-a")["state"] == "offline", "the site is offline", 20)
        self.assertEqual(poll(body[-12:]).body[:3], b"\0\0\1")
        self.assertEqual([entry["state"] for entry in fleet(office)["sites"]], ["ok"])
