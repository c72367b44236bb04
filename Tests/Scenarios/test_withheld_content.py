"""Private content gains no readers when a node joins, leaves or moves (docs/reference/access.md, Sources/Node/identity.md)."""

import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from client_nodes import OPEN_TO_CLIENTS, ClientNodeScenario, data_directory
from cluster import alive_peers
from dates import at_date_of
from full_stores import mount_disk
from harness import ROOT, Node, Reply, basic, token, token_table, wait_until
from ports import free_port
from requirements import needs_root
from rollouts import FAST
from upstreams import Image, ModuleProxy, Registry, descriptor

ANN, HOST = basic("ann", "secret"), "corp.test"
PAYROLL, TOOL = f"{HOST}/hr/payroll", f"{HOST}/public/tool"
MODULE = "/corp.test/lib/@v/v1.0.0.zip"
FIXTURE = ROOT / "Tests/Data/releases/store-owner"


def pull(node: Node, repository: str, image: Image, login: str | None = None) -> list[Reply]:
    parts = ["manifests/1", f"manifests/{image.digest}", *(f"blobs/{digest}" for digest in image.blobs)]
    return [node.ask("GET", f"/v2/{repository}/{part}", login) for part in parts]


def is_served(node: Node, repository: str, image: Image) -> bool:
    return all(reply.status == 200 for reply in pull(node, repository, image))


def write_layout(directory: Path, name: str, image: Image) -> None:
    (directory / "blobs/sha256").mkdir(parents=True)
    for digest, blob in {**image.blobs, image.digest: image.manifest}.items():
        (directory / "blobs" / digest.replace(":", "/")).write_bytes(blob)
    entry = {**descriptor(image.manifest, image.type), "annotations": {"io.containerd.image.name": name}}
    (directory / "index.json").write_text(json.dumps({"schemaVersion": 2, "manifests": [entry]}))
    (directory / "oci-layout").write_text('{"imageLayoutVersion": "1.0.0"}')


def wait_for_store(node: Node, name: str) -> None:
    wait_until(lambda: node.command("warm", "--check", name, check=False).returncode == 0, f"{name} is stored")


def forget_owner(node: Node) -> None:
    """Leaves the data directory as release 0.6.0 has it."""
    for path in data_directory(node).glob("store-owner.json*"):
        path.unlink()


class Withholding(ClientNodeScenario):
    def setUp(self) -> None:
        super().setUp()
        self.registry = self.serve(Registry([ANN]))
        self.payroll, self.tool = Image("payroll", os.urandom(200_000)), Image("tool")
        self.registry.add("hr/payroll", "1", self.payroll)
        self.registry.add("public/tool", "1", self.tool)

    def standalone(self, name: str = "box", more: str = "", table: str = "") -> Node:
        box = self.node()
        box.name = name
        box.environment["EDGENODE_CLUSTER_LISTEN"] = f"127.0.0.1:{free_port()}"
        box.environment["HTTPS_PROXY"] = f"http://127.0.0.1:{free_port()}"
        box.configure(f'[registry]\n[node]\nname = "{name}"\n{self.registry.table(HOST, table)}{more}{FAST}')
        return box

    def cache_payroll(self, box: Node) -> None:
        """Ann pulls her private image through the node, and anybody pulls a public one."""
        self.cache(box, PAYROLL, self.payroll, ANN)
        self.cache(box, TOOL, self.tool)
        self.assert_refuses(box, PAYROLL, self.payroll)

    def cache(self, node: Node, repository: str, image: Image, login: str | None = None) -> None:
        """A response ends before its content is in the store."""
        self.assert_serves(node, repository, image, login)
        wait_for_store(node, f"{repository}:1")

    def assert_serves(self, node: Node, repository: str, image: Image, login: str | None = None) -> None:
        bodies = [self.expect(reply, 200).body for reply in pull(node, repository, image, login)]
        self.assertEqual(bodies, [image.manifest, image.manifest, *image.blobs.values()])

    def assert_refuses(self, node: Node, repository: str, image: Image) -> None:
        self.assertNotIn(200, [reply.status for reply in pull(node, repository, image)])
        self.assertNotIn(b'"1"', node.ask("GET", f"/v2/{repository}/tags/list").body)
        self.assertNotIn(repository.encode(), node.ask("GET", "/v2/_catalog").body)

    def become_client(self, box: Node, client_token: str) -> None:
        box.stop()
        box.command("join", "-", "--no-configure", stdin=client_token)
        self.start_till(box)

    def leave(self, box: Node) -> None:
        box.stop()
        box.command("leave", "--root", self.enterContext(tempfile.TemporaryDirectory()))
        box.start()


class ClientNodes(Withholding):
    def test_a_join_withholds_private_content_until_the_node_leaves(self) -> None:
        box = self.standalone()
        box.start()
        self.cache_payroll(box)
        box.command("pin", f"{PAYROLL}:1")
        pins = box.command("pins").stdout
        box.stop()
        forget_owner(box)
        self.become_client(box, self.seed_list_site())
        self.assert_refuses(box, PAYROLL, self.payroll)

        self.members[0].stop()
        self.registry.down = True
        for _ in range(2):
            self.assert_refuses(box, PAYROLL, self.payroll)
            self.assert_serves(box, TOOL, self.tool)
            box.stop()
            box.start()
        self.assertEqual(box.command("pins").stdout, pins)

        self.leave(box)
        self.assert_serves(box, PAYROLL, self.payroll, ANN)
        self.assert_refuses(box, PAYROLL, self.payroll)

    def test_confirmed_layers_are_reused_and_leaving_withholds_the_sites_content(self) -> None:
        rule = '[[access.rule]]\ncontent = "*"\nwho = "anyone"\ngrant = "private"\n'
        box = self.standalone()
        box.start()
        self.cache_payroll(box)
        password = self.node().write("password", "secret")
        client_token = self.seed_list_site(more=self.registry.table(HOST, f'user = "ann"\npassword_file = "{password}"') + OPEN_TO_CLIENTS)
        self.become_client(box, client_token)
        self.registry.requests.clear()
        self.assert_serves(box, PAYROLL, self.payroll)
        downloads = [path for method, path, _ in self.registry.requests if method == "GET"]
        self.assertNotIn(f"/v2/hr/payroll/blobs/{self.payroll.layer_digest}", downloads)

        plans = Image("plans")
        self.registry.add("hr/plans", "1", plans)
        self.assert_serves(box, f"{HOST}/hr/plans", plans)
        self.members[0].stop()
        self.registry.down = True
        wait_until(lambda: is_served(box, f"{HOST}/hr/plans", plans), "the image is stored")
        box.write("cluster.toml", (box.folder / "cluster.toml").read_text() + rule)
        self.leave(box)
        self.assert_refuses(box, f"{HOST}/hr/plans", plans)

    def test_hosted_content_and_queued_pushes_are_kept(self) -> None:
        hosted = '[[registry.hosted]]\nname = "own"\npush = ["token:ci"]\n[[go.hosted]]\nmodules = ["corp.test/*"]\npush = ["token:ci"]\npull = ["token:ci"]\n'
        box, ci = self.standalone(more=token_table("ci") + hosted, table='push = ["token:ci"]'), token("ci")
        box.start()
        queued = Image("queued")
        self.registry.down = True
        self.expect(box.push("own/app", "1", self.payroll, ci), 201)
        self.assertIn("queued", self.expect(box.push(f"{HOST}/hr/queued", "1", queued, ci), 201).headers["Warning"])
        source = box.folder / "lib"
        source.mkdir()
        (source / "go.mod").write_text("module corp.test/lib\n")
        box.command("publish", source, "corp.test/lib@v1.0.0")
        module = self.expect(box.ask("GET", MODULE, ci), 200).body

        configuration = (box.folder / "cluster.toml").read_text()
        box.write("cluster.toml", configuration.replace(hosted, ""))
        self.become_client(box, self.seed_list_site())
        self.members[0].stop()
        self.assert_refuses(box, "own/app", self.payroll)
        self.assert_refuses(box, f"{HOST}/hr/queued", queued)
        self.assertNotEqual(box.ask("GET", MODULE).status, 200)

        self.registry.logins, self.registry.down = set(), False
        box.write("cluster.toml", configuration)
        self.leave(box)
        wait_until(lambda: self.registry.digest("hr/queued", "1") == queued.digest, "the push is delivered")
        self.assert_serves(box, "own/app", self.payroll, ci)
        self.assertEqual(self.expect(box.ask("GET", MODULE, ci), 200).body, module)

    def test_pinned_content_outlasts_eviction_while_it_is_withheld(self) -> None:
        box = self.standalone(more='[store]\ncapacity = "64 MiB"\n')
        box.start()
        self.cache_payroll(box)
        unpinned = Image("unpinned", os.urandom(200_000))
        self.registry.add("hr/unpinned", "1", unpinned)
        self.cache(box, f"{HOST}/hr/unpinned", unpinned, ANN)
        box.command("pin", f"{PAYROLL}:1")
        self.become_client(box, self.seed_list_site(more=self.registry.table(HOST)))

        def is_stored(image: Image) -> bool:
            return any(data_directory(box).glob(f"store/blobs/*/*/{image.layer_digest.partition(':')[2]}"))

        def is_evicted() -> bool:
            filler = Image("filler", os.urandom(8 << 20))
            self.registry.add("public/filler", "1", filler)
            pull(box, f"{HOST}/public/filler", filler)
            return not is_stored(unpinned)

        self.assertTrue(is_stored(unpinned))
        wait_until(is_evicted, "the store is full")
        self.registry.down = True
        self.assert_refuses(box, PAYROLL, self.payroll)
        self.leave(box)
        self.assert_serves(box, PAYROLL, self.payroll, ANN)

    def test_rm_deletes_a_withheld_repository_unless_it_is_pinned(self) -> None:
        box = self.standalone()
        box.start()
        self.cache_payroll(box)
        box.command("pin", f"{PAYROLL}:1")
        self.become_client(box, self.seed_list_site())
        layer = f"store/blobs/*/*/{self.payroll.layer_digest.partition(':')[2]}"
        self.assertNotEqual(box.command("rm", PAYROLL, check=False).returncode, 0)
        self.assertTrue(any(data_directory(box).glob(layer)))
        box.command("unpin", f"{PAYROLL}:1")
        box.command("rm", PAYROLL)
        wait_until(lambda: not any(data_directory(box).glob(layer)), "the layer is deleted")

    @at_date_of("store-owner")
    def test_the_released_record_is_read_and_a_damaged_one_opens_nothing(self) -> None:
        box = self.standalone(more=OPEN_TO_CLIENTS)
        box.start()
        self.cache(box, TOOL, self.tool)
        box.stop()
        layout = box.folder / "layout"
        write_layout(layout, f"{PAYROLL}:1", self.payroll)
        self.registry.down = True
        for record, is_kept in (FIXTURE / "machine.json", True), (FIXTURE / "site.json", False), (FIXTURE / "README.md", False):
            with self.subTest(record.name):
                box.command("import", layout)
                forget_owner(box)
                shutil.copy(record, data_directory(box) / "store-owner.json")
                box.start()
                (self.assert_serves if is_kept else self.assert_refuses)(box, PAYROLL, self.payroll)
                self.assert_serves(box, TOOL, self.tool)
                box.stop()

    @needs_root
    def test_a_full_disk_opens_nothing(self) -> None:
        box = self.standalone()
        disk = mount_disk(self, box, 64 << 20)
        box.start()
        self.cache_payroll(box)
        box.stop()
        box.command("join", "-", "--no-configure", stdin=self.seed_list_site())
        self.members[0].stop()
        self.registry.down = True
        subprocess.run(["dd", "if=/dev/zero", f"of={disk}/filler", "bs=4096"], capture_output=True, check=False)
        for _ in range(2):
            box.start()
            self.assert_refuses(box, PAYROLL, self.payroll)
            self.assert_serves(box, TOOL, self.tool)
            box.stop()
        (disk / "filler").unlink()
        self.leave(box)
        self.assert_serves(box, PAYROLL, self.payroll, ANN)


class Members(Withholding):
    def test_peers_get_what_the_first_member_had_but_not_what_a_later_one_brings(self) -> None:
        proxy = self.serve(ModuleProxy())
        more = f'[go]\nupstreams = "{proxy.url}"\nprivate = ["corp.test"]\n[[go.upstream]]\nurl = "{proxy.url}"\nprivate = true\n{OPEN_TO_CLIENTS}'
        password = self.node().write("password", "secret")
        first, later = (self.standalone(name, more, f'user = "ann"\npassword_file = "{password}"') for name in ("first", "later"))
        plans = Image("plans")
        self.registry.add("hr/plans", "1", plans)
        for node, repository, image in (first, f"{HOST}/hr/plans", plans), (later, PAYROLL, self.payroll):
            node.start()
            self.cache(node, repository, image)
        self.expect(later.ask("GET", MODULE), 200)
        wait_until(lambda: "corp.test/lib" in later.command("ls").stdout, "the module is stored")
        self.registry.down = proxy.down = True
        for node in first, later:
            node.stop()
        first.command("cluster", "init", "--role", "private")
        later.command("join", "-", stdin=first.command("cluster", "invite", "--role", "private").stdout)
        for node in first, later:
            node.start()
        wait_until(lambda: alive_peers(first) == alive_peers(later) == 1, "the members meet")
        wait_until(lambda: is_served(later, f"{HOST}/hr/plans", plans), "the first member shares")
        self.assert_refuses(first, PAYROLL, self.payroll)
        self.assertNotEqual(first.ask("GET", MODULE).status, 200)

        later.stop()
        later.command("cluster", "leave")
        later.start()
        self.assert_serves(later, PAYROLL, self.payroll)
        self.assert_serves(later, f"{HOST}/hr/plans", plans)
        self.expect(later.ask("GET", MODULE), 200)

    def test_a_damaged_membership_at_the_first_start_after_an_upgrade_withholds_nothing(self) -> None:
        box = self.standalone(more=OPEN_TO_CLIENTS)
        box.command("cluster", "init")
        write_layout(box.folder / "layout", f"{PAYROLL}:1", self.payroll)
        box.command("import", box.folder / "layout")
        self.registry.down = True
        forget_owner(box)
        membership = data_directory(box) / "cluster/membership"
        intact = membership.read_bytes()
        membership.write_text("damaged")
        box.start()
        box.stop()
        membership.write_bytes(intact)
        box.start()
        self.assert_serves(box, PAYROLL, self.payroll)

    def test_a_site_gets_neither_earlier_imports_nor_the_content_of_another_site(self) -> None:
        self.head_office(options=["--site-scope", "rollouts"])
        release = Image("release")
        self.expect(self.hq.push("site/pos", "1", release, self.hq.ci), 201)
        shop = self.machine("shop")
        write_layout(shop.folder / "before", f"{PAYROLL}:1", self.payroll)
        shop.command("import", shop.folder / "before")
        shop.command("join", self.add_site("oslo"))
        write_layout(shop.folder / "after", f"{HOST}/hr/plans:1", self.tool)
        shop.command("import", shop.folder / "after")
        shop.start()
        self.hq.command("rollout", "create", "pos", "--from", self.hq.write("images.txt", "site/pos:1\n"), "--to", "oslo")
        self.hq.command("rollout", "wait", "pos", "--timeout", "100s")
        self.assert_serves(shop, "site/pos", release)
        self.assert_serves(shop, f"{HOST}/hr/plans", self.tool)
        self.assert_refuses(shop, PAYROLL, self.payroll)

        shop.stop()
        shop.command("join", self.add_site("bergen"))
        shop.start()
        self.assert_refuses(shop, "site/pos", release)
        self.assert_refuses(shop, f"{HOST}/hr/plans", self.tool)
        self.hq.command("rollout", "create", "pos", "--from", self.hq.folder / "images.txt", "--to", "bergen")
        self.hq.command("rollout", "wait", "pos", "--timeout", "100s")
        self.hq.stop()
        self.assert_serves(shop, "site/pos", release)

    def test_a_node_with_its_own_sources_keeps_serving_them(self) -> None:
        self.head_office()
        password = self.node().write("password", "secret")
        rule = '[[access.rule]]\ncontent = "*"\nwho = "token:ci"\ngrant = "private"\n'
        box = self.standalone(more=token_table("ci") + rule, table=f'user = "ann"\npassword_file = "{password}"')
        box.start()
        self.cache(box, PAYROLL, self.payroll, token("ci"))
        box.stop()
        self.registry.down = True
        box.command("join", self.add_site("oslo"))
        box.start()
        self.assert_serves(box, PAYROLL, self.payroll, token("ci"))
        self.assert_refuses(box, PAYROLL, self.payroll)
