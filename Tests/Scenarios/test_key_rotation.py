"""Rotating the cluster's keys, and leaving a cluster (docs/reference/clusters.md)."""

import shutil
import threading

from cluster import alive_peers, status, wait_for_states
from dates import at_date_of
from harness import ROOT, freeze, wait_until
from layer_updates import APP, UpdateScenario
from ports import free_network, free_port
from upstreams import Image

RELEASED = ROOT / "Tests/Data/releases/key-rotation"


def root_key(node):
    return next(node.folder.rglob("cluster/root.key"))


class Rotation(UpdateScenario):
    def member(self, like, number, token):
        node = self.node()
        node.configure(like.base.replace("n1", f"n{number}").replace(".1:22891", f".{number}:22891") + self.tables)
        node.command("join", "-", stdin=token)
        node.start()
        return node

    def shares(self, holder, other):
        """Checks that `other` gets a new image from `holder`."""
        image = Image(f"image {len(self.source.manifests)}", bytes([len(self.source.manifests)]) * 200_000)
        tag = f"t{len(self.source.manifests)}"
        self.source.add("app", tag, image)
        self.pull(holder, tag, image)
        path = f"/v2/{APP}/blobs/{image.layer_digest}"
        self.source.hook = lambda request: (503, {}, b"") if image.layer_digest in request.path else None
        wait_until(lambda: other.ask("GET", path).body == image.layer, "the peer serves the layer")

    def start(self, count):
        self.source = self.registry()
        self.tables = self.upstream(self.source)
        return self.cluster(count, self.tables)

    def test_members_stay_and_stolen_keys_are_useless(self):
        office, shop, ship = self.start(3)
        stolen = office.command("cluster", "invite", "--role", "private").stdout
        old_root = root_key(office).read_bytes()
        ship.stop()
        wait_for_states(office, n2="alive", n3="dead")

        statuses, is_done = set(), threading.Event()

        def ask():
            while not is_done.wait(0.02):
                statuses.add(shop.ask("GET", "/readyz").status)

        client = threading.Thread(target=ask)
        client.start()
        try:
            for _ in range(2):
                self.assertIn("1 other member confirmed, and 1 will catch up", office.command("cluster", "rotate").stdout)
        finally:
            is_done.set()
            client.join()
        self.assertEqual(statuses, {200})
        self.assertNotEqual(root_key(office).read_bytes(), old_root)
        self.shares(office, shop)

        # The ship's only contact now has a certificate from a root that the ship does not know.
        office.command("cluster", "grant", "n1", "resolver")
        shop.stop()
        ship.start()
        self.shares(office, ship)
        shop.start()
        new = self.member(office, 4, office.command("cluster", "invite").stdout)
        self.shares(ship, new)
        self.shares(new, shop)

        thief = self.member(office, 5, stolen)
        wait_until(lambda: "before the last key rotation" in office.command("peers").stdout, "the old token is refused")
        self.assertEqual((alive_peers(thief), list(thief.folder.rglob("rotations"))), (0, []))

        office.stop()
        office.start()
        office.command("cluster", "revoke", new.command("key").stdout.strip())
        wait_until(lambda: alive_peers(shop) == 2, "the new root's revocation arrives")
        root_key(office).write_bytes(old_root)
        self.assertIn("has been rotated", office.command("cluster", "invite", check=False).stderr)

    def test_a_suspected_member_is_not_skipped(self):
        # With four members, a suspicion that no other member confirms lasts 18 seconds.
        office, *others = self.start(4)
        before = root_key(office).read_bytes()
        for node in others:
            freeze(node.process)
        name = wait_until(lambda: next((peer["name"] for peer in status(office)["peers"] if peer["state"] == "suspect"), None), "a suspicion")
        self.assertRegex(office.command("cluster", "rotate", check=False).stderr, f"nothing was changed.*{name}")
        self.assertEqual(root_key(office).read_bytes(), before)

    def test_a_revoked_member_does_not_get_the_new_secret(self):
        office, shop, lost = self.start(3)
        office.command("cluster", "revoke", "n3")
        wait_until(lambda: alive_peers(office) == 1, "the member is excluded")
        self.assertIn("0 will catch up", office.command("cluster", "rotate").stdout)
        lost.stop()
        lost.start()
        wait_until(lambda: "revoked" in lost.command("peers").stdout, "the member is refused")
        self.assertEqual(list(lost.folder.rglob("rotations")), [])
        self.shares(office, shop)

    def test_an_offline_member_gets_a_role_from_before_the_rotation(self):
        office, ship = self.start(2)
        self.assertIn("does not have the root key", ship.command("tls", "init", check=False).stderr)
        self.assertEqual(list(ship.folder.rglob("ca.key")), [])
        ship.stop()
        wait_for_states(office, n2="dead")
        office.command("cluster", "grant", "n2", "resolver")
        office.command("cluster", "rotate")
        ship.start()
        wait_until(lambda: "resolver" in ship.command("doctor", check=False).stdout, "the ship has the role")

    def test_a_revocation_by_an_earlier_root_does_not_hide_later_ones(self):
        office, shop, ship = self.start(3)
        ship.stop()
        shutil.copy(root_key(office), next(ship.folder.rglob("cluster/secret")).with_name("root.key"))
        wait_for_states(office, n2="alive", n3="dead")
        office.command("cluster", "rotate")
        for _ in range(2):
            ship.command("cluster", "revoke", "--renew")
        ship.start()
        wait_until(lambda: alive_peers(ship) == 2 and list(ship.folder.rglob("rotations")), "the ship catches up")
        self.assertIn("root key that had been rotated", ship.command("doctor", check=False).stdout)
        office.command("cluster", "revoke", "n2")
        wait_until(lambda: alive_peers(ship) == 1, "the revocation arrives")
        self.assertIsNone(shop.process.poll())

    def test_leave_and_join_again(self):
        office, shop = self.start(2)
        self.assertIn("stop it first", shop.command("cluster", "leave", check=False).stderr)
        shop.process.terminate()
        shop.process.wait()
        self.assertIn("edgenode cluster revoke", shop.command("cluster", "leave").stdout)
        shop.start()
        self.assertNotEqual(shop.command("peers", check=False).returncode, 0)
        shop.stop()
        shop.command("join", "-", stdin=office.command("cluster", "invite").stdout)
        shop.start()
        self.shares(office, shop)

    def test_a_member_list_has_no_root_key(self):
        node = self.node()
        node.configure("")
        key = node.command("key").stdout.strip()
        secret = node.write("cluster.secret", "A" * 43)
        node.configure(f'[cluster]\nlisten = "127.0.0.1:{free_port()}"\nsecret_file = "{secret}"\n[[cluster.member]]\nkey = "{key}"\n')
        node.start()
        for words, code, remedy in [(["rotate"], 64, "cluster.secret_file"), (["invite"], 66, "[[cluster.member]]"), (["revoke", key], 66, "[[cluster.member]]")]:
            result = node.command("cluster", *words, check=False)
            self.assertEqual(result.returncode, code, result.stderr)
            self.assertIn(remedy, result.stderr)

    @at_date_of("key-rotation")
    def test_the_released_formats_open(self):
        node = self.node()
        node.configure(f'[node]\nname = "office"\ndata_dir = "{node.folder}/data"\n[cluster]\nlisten = "{free_network()}.1:22891"\n')
        shutil.copytree(RELEASED / "data", node.folder / "data")
        for path in (node.folder / "data").rglob("*"):
            path.chmod(0o700 if path.is_dir() else 0o600)
        node.start()
        self.assertIn("rotated the root key", node.command("cluster", "rotate").stdout)
        self.assertIn("registry.corp.example", node.command("tls", "init").stdout)
        self.assertEqual((node.folder / "data/tls/ca.crt").read_text(), (RELEASED / "data/tls/ca.crt").read_text())
