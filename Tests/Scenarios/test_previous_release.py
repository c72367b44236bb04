"""Nodes and commands beside a node of the previous release."""

import os
import subprocess

from crashes import REPORTING
from dates import SHIFT
from harness import PROGRAM, ROOT, wait_until
from layer_updates import APP, Link, below, builds, metric
from requirements import OLDER, needs_older, needs_root
from rollouts import RolloutScenario, progress
from upstreams import Image

HOSTED = '[[registry.hosted]]\nname = "site"\npush = ["anyone"]\npull = ["anyone"]\n'


@needs_older
class Mixed(RolloutScenario):
    def node(self, configuration=None):
        """Runs the next of `self.programs`."""
        node = super().node()
        node.program = self.programs.pop(0)
        if configuration is not None:
            node.configure(configuration)
            node.start()
        return node

    def test_rollouts_and_deltas_work_in_both_directions(self):
        old, new = builds()
        for office, site in (OLDER, PROGRAM), (PROGRAM, OLDER):
            with self.subTest(office=office):
                self.programs = [office, site]
                self.office(old, new)
                shop = self.shop("shop-a")
                for tag in "v1", "v2":
                    self.create(source=f"{APP}:{tag}", name=tag)
                    self.reaches("shop-a", "complete", rollout=tag)
                self.cut(shop)
                self.assert_runs(shop, "v2", new)
                self.assert_delta(shop)

    def test_cached_deltas_survive_an_upgrade_of_the_head_office(self):
        old, new = builds()
        self.programs = [OLDER, OLDER, OLDER, PROGRAM]
        office = self.node(self.upstream(self.registry(old, new)))
        first, older, newer = sites = [self.site(office) for _ in range(3)]
        for shop, _ in sites:
            self.pull(shop, "v1", old)
        self.assertLess(self.update(*first, new), 0.03)
        office.program = PROGRAM
        self.restart(office)
        self.assertLess(self.update(*older, new), 0.03)
        self.assertEqual(metric(office, "layer_deltas_computed_total"), 0)
        self.assertLess(self.update(*newer, new), 0.03)

    def test_deltas_pass_through_a_chain_of_alternating_versions(self):
        old, new = builds()
        self.programs = [PROGRAM, PROGRAM, OLDER, PROGRAM]
        chain = [self.node(self.upstream(self.registry(old, new)))]
        while self.programs:
            chain.append(self.site(chain[-1])[0])
        self.pull(chain[-1], "v1", old)
        self.pull(chain[-1], "v2", new)
        for node in chain[1:]:
            wait_until(lambda node=node: metric(node, "ingests_in_flight") == 0, "the layer is stored")
            self.assert_delta(node)

    def test_deltas_for_cluster_parents_replicas_pushes_and_bundles(self):
        for programs in (OLDER, PROGRAM), (PROGRAM, OLDER):
            for check in self.check_cluster_parent, self.check_replica, self.check_push, self.check_bundle:
                with self.subTest(check.__name__, office=programs[0]):
                    self.programs = list(programs)
                    check(*builds())

    def check_cluster_parent(self, old, new):
        _, shop = self.zones(("office", "parent = true", self.upstream(self.registry(old, new))), ("shop", "", below("cluster")))
        self.pull(shop, "v1", old)
        self.pull(shop, "v2", new)
        self.assert_delta(shop)

    def check_replica(self, old, new):
        office, shop = self.zones(*[(zone, "", HOSTED + "replicas = 2\n") for zone in ("office", "shop")])
        for tag, image in ("v1", old), ("v2", new):
            self.assertIsNone(self.expect(shop.push("site/app", tag, image), 201).headers["Warning"])
        self.assert_delta(office)

    def check_push(self, old, new):
        office = self.node(HOSTED)
        link = self.serve(Link(office))
        shop = self.node(f'[[registry.upstream]]\nname = "site"\nurl = "{link.url}"\npush = ["anyone"]\n')
        for tag, image in ("v1", old), ("v2", new):
            self.expect(shop.push("site/app", tag, image), 201)
            wait_until(lambda tag=tag: office.ask("GET", f"/v2/site/app/manifests/{tag}").status == 200, "the push arrives")
        self.pull(office, "v2", new, repository="site/app")
        self.assertLess(link.count, len(old.layer) + 0.05 * len(new.layer))

    def check_bundle(self, old, new):
        source = self.registry(old, new)
        office, ship = self.node(self.upstream(source)), self.node(self.upstream(source))
        for node, tag, image in (ship, "v1", old), (office, "v1", old), (office, "v2", new):
            self.pull(node, tag, image)
        source.blobs.clear()
        inventory, bundle = ship.folder / "inventory", office.folder / "bundle"
        ship.command("inventory", "-o", inventory)
        office.command("export", "-o", bundle, "--inventory", inventory, "--deltas", f"{APP}:v2")
        self.assertLess(bundle.stat().st_size, 0.03 * len(new.layer))
        ship.command("import", "--trust", office.command("key").stdout.split()[0], bundle)
        self.pull(ship, "v2", new)

    def test_candidates_during_an_upgrade_of_the_head_office(self):
        self.programs = [OLDER, OLDER, PROGRAM]
        self.office(Image("1"), Image("2"), Image("3"))
        self.create()
        self.create("--canary", "absent", source=f"{APP}:v2")
        self.hq.program = PROGRAM
        for option in "--dry-run", "--if-revision=1":
            words = ["rollout", "create", "till", "--from", f"{APP}:v3", "--to", "*", option]
            self.assertIn("upgrade it", self.hq.command(*words, check=False).stderr)
        self.restart(self.hq)
        self.assertEqual(self.create("--canary", "shop-a", "--canary-time", "1h", source=f"{APP}:v3")["revision"], 3)
        self.shop("shop-a")
        self.reaches("shop-a", "complete")
        self.shop("shop-b")
        wait_until(lambda: progress(self.hq, "shop-b").get("active_revision") == 1, "the released revision")

    def test_remote_commands_work_in_both_directions(self):
        old, _ = builds()
        for server, client in (OLDER, PROGRAM), (PROGRAM, OLDER):
            with self.subTest(server=server):
                self.programs = [server, client]
                office = self.office(old)
                desk, link = self.site(office)
                desk.command("warm", f"{APP}:v*", "--url", link.url)
                self.assertIn(f"{APP}:v1", desk.command("ls", "--url", link.url).stdout)
                self.source.down = True
                self.assert_runs(office, "v1", old)

    @needs_root
    def test_peers_share_downloads_during_a_rolling_upgrade(self):
        environment = {"PATH": f"/usr/sbin:/sbin:{os.environ['PATH']}", "EDGENODE": PROGRAM, "OLD_EDGENODE": OLDER, **REPORTING, **SHIFT}
        words = ["timeout", "--kill-after", "20", "600", "scripts/measure-cluster.sh", "upgrade"]
        result = subprocess.run(words, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        self.assertIn("4 of 4 upgraded", result.stdout)
