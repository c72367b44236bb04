"""Private modules and verified logins at every node of a zone (docs/reference/clusters.md, Sources/Security/access.md)."""

import json
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import alive_peers, status
from dates import at_date_of
from harness import ROOT, token_table, wait_until
from ports import free_network
from test_git import GitServer
from test_pull_secrets import (
    HASHES,
    HOST,
    IMAGES,
    OTHER,
    SHOP,
    WRONG,
    PrivateScenario,
    hashes,
)
from test_tls_clocks import YEAR, restart_with_clock
from upstreams import ModuleProxy, module_zip

TILL, PRIVATE = f"{HOST}/shop/till", ("--role", "private")
MODULE = "corp.test/lib"
FILES = [f"/{MODULE}/@v/v1.0.0.{kind}" for kind in ("info", "mod", "zip")]
GRANT = '[[access.rule]]\ncontent = "go/corp.test"\nwho = "anyone"\ngrant = "private"\n'


def saved(node, table="repositories", subject=TILL):
    """Returns the hashes in a table of the node's `verified-credentials.json`."""
    return {digest for path in node.folder.rglob(HASHES) for digest in json.loads(path.read_text()).get(table, {}).get(subject, {})}


def wait_for_hashes(nodes, count, table="repositories", subject=TILL):
    wait_until(lambda: all(len(saved(node, table, subject)) == count for node in nodes), f"{count} hashes are in {table}", 60)


def is_cached(node, path):
    return node.ask("GET", path, headers={"Disable-Module-Fetch": "true"}).status == 200


class ZoneScenario(PrivateScenario):
    def zone(self, configuration, *invitations, copies=1):
        """Starts a node with the role `private`, and one more for the options of each invitation."""
        self.network, self.configuration, self.members = free_network(), f"copies = {copies}\n{configuration}", []
        self.member().command("cluster", "init", *PRIVATE)
        for options in invitations:
            self.invite(*options)
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: node.start(), self.members))
        self.wait_for_peers(self.members)
        return list(self.members)

    def member(self):
        node, number = self.node(), len(self.members) + 1
        node.base = f'[node]\nname = "n{number}"\n[cluster]\nlisten = "{self.network}.{number}:22891"\n'
        node.configure(node.base + self.configuration)
        self.members.append(node)
        return node

    def invite(self, *options):
        node = self.member()
        node.command("join", "-", stdin=self.members[0].command("cluster", "invite", *options).stdout)
        return node

    def assert_challenged(self, node, *logins):
        """A node that lacks the blobs cannot tell that they are private, so only the manifests must get 401."""
        for login in logins:
            statuses = [reply.status for reply in self.replies(node, "till", login)]
            self.assertEqual(statuses[:2], [401, 401])
            self.assertNotIn(200, statuses)

    def pull_from_peer(self, node, login=SHOP):
        wait_until(lambda: all(reply.status == 200 for reply in self.replies(node, "till", login)), "the image is served", 60)
        self.pull(node, "till", login)


class Modules(ZoneScenario):
    def setUp(self):
        self.proxy = self.serve(ModuleProxy())
        self.tables = f'[go]\nupstreams = "{self.proxy.url}"\nprivate = ["corp.test"]\n{GRANT}'

    def get(self, node, paths=FILES):
        return [self.expect(node.ask("GET", path), 200).body for path in paths]

    def fetches(self):
        return [sum(path == file for _, path, _ in self.proxy.requests) for file in FILES]

    def wait_for_holder(self, node, holder):
        def is_known():
            return holder in node.command("why", f"{MODULE}@v1.0.0", check=False).stdout

        wait_until(is_known, f"{holder} has announced the module", 60)

    def test_a_module_crosses_the_wan_once_and_outlasts_its_first_node(self):
        first, second, third = self.zone(self.tables, PRIVATE, PRIVATE)
        self.proxy.hook = lambda request: time.sleep(0.5)
        with ThreadPoolExecutor() as pool:
            bodies = list(pool.map(self.get, [first, second]))
        self.assertEqual(bodies[0], bodies[1])
        self.assertEqual(self.fetches(), [1, 1, 1])
        self.proxy.hook = lambda request: None
        missing = "/corp.test/@v/v9.0.0.info"
        self.expect(second.ask("GET", missing), 404)
        self.wait_for_holder(third, "n2")
        self.proxy.down = True
        first.stop()
        self.assertEqual(self.get(third, [f"/{MODULE}/@v/list"]), [b"v1.0.0\n"])
        self.assertEqual(self.get(third), bodies[0])
        self.assertIn(b"v1.0.0", self.get(third, [f"/{MODULE}/@latest"])[0])
        self.expect(third.ask("GET", missing), 404)

    def test_only_a_trusted_neighbor_supplies_the_first_checksum(self):
        first, untrusted, remote, public = self.zone(self.tables, (*PRIVATE, "--untrusted"), (*PRIVATE, "--zone", "far"), ())
        for count, (node, holder) in enumerate([(untrusted, None), (remote, "n2"), (first, "n3"), (public, "n1")], 1):
            if holder:
                self.wait_for_holder(node, holder)
            self.get(node)
            self.assertEqual(self.fetches(), [count] * 3)

    def test_a_neighbor_never_replaces_a_pin_or_restores_a_forgotten_one(self):
        first, second = self.zone(self.tables, PRIVATE)
        old = self.get(first)
        self.assertEqual(self.get(second), old)
        self.assertEqual(self.fetches(), [1, 1, 1])
        moved = [old[0], old[1] + b"go 1.21\n", module_zip(MODULE).replace(b"go.mod", b"go.sum")]
        self.proxy.hook = lambda request: (200, {}, moved[FILES.index(request.path)])
        self.wait_for_holder(first, "n2")
        first.command("rm", "--forget-checksum", f"{MODULE}@v1.0.0")
        self.assertEqual(self.get(first), moved)
        second.command("rm", f"{MODULE}@v1.0.0")
        self.assertIn(b"SECURITY ERROR", self.expect(second.ask("GET", FILES[2]), 502).body)
        self.assertIn("edgenode rm --forget-checksum", second.command("alarms").stdout)
        self.proxy.down = True
        for _ in range(4):
            self.expect(second.ask("GET", FILES[1]), 502, 503)
            time.sleep(1)

    def test_a_public_module_of_the_same_name_is_not_taken(self):
        first, second = self.zone(self.tables, PRIVATE)
        first.stop()
        first.configure(first.base + self.configuration.replace('private = ["corp.test"]\n', ""))
        first.start()
        self.get(first)
        self.wait_for_holder(second, "n1")
        self.get(second)
        self.assertEqual(self.fetches(), [2, 2, 2])

    def test_a_module_from_git_is_cloned_once(self):
        files = self.node()
        server = self.serve(GitServer(files.folder))
        (files.folder / "lib").mkdir()
        files.write("lib/go.mod", f"module {MODULE}\n")
        for words in ("init -q -b main", "add .", "commit -qm first", "tag v1.0.0"):
            subprocess.run(f"git -c user.name=test -c user.email=test@corp.test {words}".split(), cwd=files.folder / "lib", check=True)
        source = f'[[go.git]]\nmodules = ["corp.test/*"]\nurl = "{server.url.replace("http", "https")}/{{name}}"\n'
        first, second = self.zone(f'[upstream]\nca_files = ["{files.folder}/ca.crt"]\n{source}{GRANT}', PRIVATE)
        bodies, requests = self.get(first), len(server.requests)
        self.assertEqual(self.get(second), bodies)
        self.assertEqual(len(server.requests), requests)

    def test_a_parent_in_the_zone_does_not_wait_for_its_child(self):
        parent, child = self.zone(self.tables, PRIVATE)
        child.stop()
        child.configure(f'{child.base}[upstream]\nparent = "{parent.url}"\n[go]\nprivate = ["corp.test"]\n{GRANT}')
        child.start()
        self.wait_for_peers([parent, child])
        start = time.monotonic()
        self.get(child)
        self.assertLess(time.monotonic() - start, 9)

    def test_a_copy_serves_the_zone_after_the_first_node_is_lost(self):
        first, *others = self.zone(self.tables, PRIVATE, PRIVATE, copies=2)
        bodies = self.get(first)
        wait_until(lambda: all(any(is_cached(node, path) for node in others) for path in FILES), "the module is copied", 60)
        self.proxy.down = True
        first.stop()
        for node in others:
            self.assertEqual(self.get(node), bodies)


class Logins(ZoneScenario):
    def test_a_login_works_at_every_node_until_one_sees_it_rejected(self):
        first, second, third = nodes = self.zone(self.table, PRIVATE, PRIVATE)
        for node, login in ((first, SHOP), (first, OTHER), (second, SHOP)):
            self.pull(node, "till", login)
        self.pull(second, "report", OTHER)
        wait_for_hashes(nodes, 2)
        self.registry.logins.remove(OTHER)
        self.assert_challenged(third, OTHER)
        wait_for_hashes(nodes, 1)
        self.registry.down = True
        self.assert_refused(first, "till", [OTHER])
        first.stop()
        self.assert_challenged(third, None, WRONG, OTHER)
        self.pull_from_peer(third)
        self.assert_refused(third, "till", [None, WRONG, OTHER])
        self.assert_refused(second, "report", [SHOP])
        self.assertNotIn("hunter2", hashes(third).read_text() + third.log)

    def test_hashes_go_only_to_private_neighbors_and_come_only_from_trusted_ones(self):
        first, untrusted, public, remote = self.zone(self.table, (*PRIVATE, "--untrusted"), (), (*PRIVATE, "--zone", "far"))
        for node in (untrusted, public, remote):
            self.pull(node, "till", OTHER)
        self.pull(first, "till")
        wait_for_hashes([untrusted], 2)
        time.sleep(2)
        wait_for_hashes([first, public, remote], 1)
        self.registry.down = True
        self.assert_refused(first, "till", [OTHER])
        self.pull(untrusted, "till")
        for node in (public, remote):
            self.assert_refused(node, "till", [SHOP])

    def test_nodes_catch_up_and_a_revoked_login_does_not_return(self):
        first, second = self.zone(self.table, PRIVATE)
        late = self.invite(*PRIVATE)
        second.stop()
        for login in (SHOP, OTHER):
            self.pull(first, "till", login)
        wait_for_hashes([first], 2)
        self.restart_offline(first, "till")
        first.stop()
        time.sleep(3)
        self.registry.down, self.registry.logins = False, {SHOP}
        restart_with_clock(second, -YEAR)
        self.assert_challenged(second, OTHER)
        wait_for_hashes([second], 1, "unmatched")
        self.restart_offline(second)
        first.start()
        wait_for_hashes([first, second], 1, "rejected")
        self.pull_from_peer(second)
        self.assert_refused(first, "till", [OTHER])
        late.start()
        wait_until(lambda: alive_peers(late) == 2, "the new node knows its neighbors")
        self.pull_from_peer(late)
        self.restart_offline(late, "till")
        self.pull(late, "till")
        for node in (second, late):
            self.assert_refused(node, "till", [OTHER, WRONG])

    def test_a_login_expires_at_the_same_time_on_a_wrong_clock(self):
        first, second = self.zone(self.table + '[access]\nproven_for = "0s"\noffline_grace = "15s"\n', PRIVATE)
        restart_with_clock(second, 86400)
        self.pull(second, "till", OTHER)
        self.pull(first, "till")
        end = time.monotonic() + 15
        wait_for_hashes([second], 2)
        self.registry.down = True
        self.pull(second, "till")
        time.sleep(end + 1 - time.monotonic())
        for node in (first, second):
            self.assert_refused(node, "till", [SHOP])

    def test_docker_login_works_offline_and_opens_no_repository(self):
        self.registry.add("login", "1", IMAGES["report"])
        first, second = self.zone(self.table + f'[access]\nlogin_registries = ["{HOST}"]\n' + token_table("ci"), PRIVATE)
        manifest = f"/v2/login/manifests/1?ns={HOST}"
        self.expect(second.ask("GET", manifest, OTHER), 200)
        self.expect(first.ask("GET", "/v2/", SHOP), 200)
        wait_for_hashes([second], 1, subject=HOST)
        self.registry.down = True
        first.stop()
        self.expect(second.ask("GET", "/v2/", SHOP), 200)
        self.expect(second.ask("GET", "/v2/", WRONG), 401)
        self.expect(second.ask("GET", manifest, SHOP), 401)

    def test_hashes_from_before_the_cluster_stay_valid_on_their_node(self):
        node = self.node(self.table)
        for login in (SHOP, OTHER):
            self.pull(node, "till", login)
        self.restart_offline(node, "till")
        node.stop()
        node.configure(f'[cluster]\nlisten = "{free_network()}.1:22891"\n{self.table}')
        node.command("cluster", "init", *PRIVATE)
        node.start()
        self.pull(node, "till", OTHER)
        self.registry.down, self.registry.logins = False, {SHOP}
        node.stop()
        node.start()
        self.assert_refused(node, "till", [OTHER])
        self.restart_offline(node)
        self.pull(node, "till")
        self.assert_refused(node, "till", [OTHER])

    @at_date_of("shared-logins")
    def test_the_first_format_with_rejections_opens(self):
        node = self.node(self.table + f'[keep]\nimages = ["{TILL}:1", "{HOST}/shop/report:1"]\ninterval = "1s"\n')
        for name in IMAGES:
            self.pull(node, name)
        self.wait_for_status(node, "2 of 2 images")
        node.stop()
        hashes(node).write_bytes((ROOT / "Tests/Data/releases/shared-logins" / HASHES).read_bytes())
        self.restart_offline(node)
        self.pull(node, "till")
        self.pull(node, "report", OTHER)
        self.assert_refused(node, "till", [OTHER, WRONG])
        self.assert_refused(node, "report", [SHOP])


class Copies(ZoneScenario):
    def lose_first_node(self, first, *others, also=()):
        self.pull(first, "till")
        wait_for_hashes(others, 1)

        def is_copied():
            survival = status(first)["survival"]
            return survival.get("surviving", {}).get("bytes", 0) > len(IMAGES["till"].layer) and not survival["at_risk"]

        wait_until(is_copied, "the image has a second copy", 90)
        self.registry.down = True
        for node in (first, *also):
            node.stop()
        for node in others:
            self.assert_challenged(node, None, WRONG)
            self.pull_from_peer(node)
            self.assert_refused(node, "till")

    def test_a_private_image_outlasts_its_first_node_in_a_cluster(self):
        self.lose_first_node(*self.zone(self.table, PRIVATE, PRIVATE, copies=2))

    def test_a_private_image_outlasts_its_first_node_at_an_enrolled_site(self):
        self.head_office()
        more = self.containerd(f'server = "{self.registry.url}"\n')
        first = self.enrolled_shop("oslo", more=more)
        nodes = [first, *(self.join(first.token, f"oslo-{number}", more=more) for number in (2, 3))]
        self.wait_for_peers(nodes)
        self.lose_first_node(*nodes, also=[self.hq])
