"""Follows docs/tutorials/head-office-and-sites.md with two shops behind NAT, the package, systemd and real clients."""

import json

from harness import wait_until
from machines import build_package
from site_tutorial import SiteTutorial, in_parallel
from tutorials import Tutorial


class Journey(SiteTutorial):
    def clean_up(self, shop):
        self.tutorial.run(shop.till.run, "Clean up", 0)
        self.assertNotIn("Proxy", shop.till.run("systemctl restart docker && docker info"))
        self.tutorial.run(shop.nodes[0].run, "Clean up", 1, shop.values)
        self.assertNotIn("Proxy", shop.nodes[0].run("docker info"))
        self.tutorial.run(self.ci.run, "Clean up", 2)
        for machine in self.ci, shop.till, *shop.nodes, self.office:
            self.tutorial.run(machine.run, "Clean up", 3)
            machine.run("test ! -e /var/lib/edgenode")

    def test_tills_get_a_release_from_their_shop_while_the_link_is_down(self):
        self.set_up_head_office(Tutorial("head-office-and-sites"), build_package(self))
        oslo, bergen = self.open_shop("shop-oslo", 1, has_client_node=True), self.open_shop("shop-bergen", 2)
        # In Oslo the node's machine is a till too.
        self.configure_till(oslo.nodes[0], oslo)
        for node in bergen.nodes:
            wait_until(lambda node=node: "alive" in node.run("sudo edgenode peers"), "the nodes find each other")
        first = self.release("Roll out a release", 1)
        sites = json.loads(self.office.run("sudo edgenode fleet --json"))["sites"]
        self.assertEqual({site["name"]: (site["state"], len(site["nodes"])) for site in sites}, {"shop-oslo": ("ok", 1), "shop-bergen": ("ok", 2)})

        for shop in oslo, bergen:
            shop.cut_link()
        oslo.nodes[0].run("sudo systemctl restart edgenode")
        self.tutorial.run(oslo.till.run, "Roll out a release", 1)
        in_parallel(lambda till: self.assert_served(till, 1, first), [oslo.till, oslo.nodes[0], bergen.till])
        # The name keeps its real address, which is in the file so that docker does not wait for the DNS.
        for till in oslo.till, oslo.nodes[0], bergen.till:
            self.assertEqual(till.run("awk '/hq.corp.example/ { print $1 }' /etc/hosts").split(), [self.office.address])

        for shop in oslo, bergen:
            shop.restore_link()
        self.tutorial.run_update(self.ci.run, "Roll out an update")
        second = self.pushed_id(2)
        self.tutorial.run(self.office.run, "Roll out an update", 1)
        self.tutorial.run(oslo.nodes[0].run, "Roll out an update", 2)
        for index, machine in enumerate([self.office, oslo.till, oslo.till]):
            self.tutorial.run(machine.run, "Pull during an outage", index)
        bergen.cut_link()
        bergen.nodes[1].run("sudo systemctl stop edgenode")
        in_parallel(lambda till: self.assert_served(till, 2, second), [oslo.till, bergen.till])
        self.tutorial.run(self.office.run, "Pull during an outage", 3)

        for machine in self.office, oslo.nodes[0]:
            machine.run("sudo edgenode status && sudo edgenode ls && sudo edgenode key")
            self.assertEqual(machine.run("find /var/lib/edgenode ! -user edgenode"), "")
        self.clean_up(oslo)
        self.tutorial.assert_finished()
