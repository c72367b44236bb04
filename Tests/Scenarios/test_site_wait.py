"""`rollout wait --image` at a site, as a pod runs it (docs/fleet/rollouts.md)."""

import json
import shutil
import subprocess
import tempfile
from contextlib import nullcontext
from pathlib import Path
from unittest import mock

from dates import at_date_of
from harness import PROGRAM, ROOT, wait_until
from internet import serve_dns
from kubernetes_cluster import CONTROL, KUBELET, poll
from kubernetes_images import application
from kubernetes_release import NODE_IMAGE, ChartScenario, HeadOffice
from layer_updates import APP, builds
from machines import recipe
from ports import free_port
from requirements import PREVIOUS, needs_kubelets, needs_previous
from rollouts import RolloutScenario
from sites import SiteScenario
from upstreams import Image
from wan import PORT, Host, WanScenario, inside

PAGE = "docs/fleet/rollouts.md"
RELEASED = ROOT / "Tests/Data/releases/former-images"


class Waiter:
    """The command without a configuration, a home directory or a login."""

    def __init__(self, case, url, image, *options, timeout="100s", host=None):
        self.case = case
        self.file = Path(case.enterContext(tempfile.TemporaryDirectory())) / "log"
        words = [PROGRAM, "rollout", "wait", "till", f"--image={image}", f"--url={url}", f"--timeout={timeout}", *options]
        with host.inside() if host else nullcontext(), self.file.open("w") as log:
            self.process = subprocess.Popen(words, env={"HOME": "/nonexistent"}, stdout=log, stderr=log)
        case.addCleanup(self.process.wait)
        case.addCleanup(self.process.kill)

    @property
    def log(self):
        return self.file.read_text()

    def logs(self, text):
        wait_until(lambda: text in self.log or self.process.poll() is not None, f"the log has '{text}'")
        self.case.assertIn(text, self.log)
        self.case.assertIsNone(self.process.poll(), self.log)

    def exits(self, status, text=""):
        self.case.assertEqual(self.process.wait(130), status, self.log)
        self.case.assertIn(text, self.log.splitlines()[-1])
        return self.log


class TwoNodes(WanScenario):
    def setUp(self):
        wan = self.wan()
        self.office = wan.office
        self.site = site = wan.site(nodes=2)
        self.first, self.second = site.nodes
        self.pod = Host(wan, site.lan)

    def wait(self, node, version, *options, timeout="100s"):
        image = f"{self.office.host.address}:{PORT}/site/app{version}"
        return Waiter(self, f"http://{node.host.address}:{PORT}", image, *options, timeout=timeout, host=self.pod)

    def ask(self, node, version, *options):
        return self.wait(node, version, *options, timeout="0s")

    def roll_out(self, number, *options):
        self.office.publish(f"site/app:{number}", Image(number))
        self.office.command("rollout", "create", "till", "--from", f"site/app:{number}", "--to", "shop-*", *options)

    def set_link(self, node, other, is_up):
        node.host.run(f"ip route {'del' if is_up else 'add'} unreachable {other.host.address}")

    def test_a_cut_link_a_restart_and_superseded_revisions(self):
        first, second = self.first, self.second
        early = self.wait(first, ":1", "--all-nodes")
        early.logs("knows no revision of till")
        first.stop()
        early.logs("cannot reach the node")
        first.start()
        self.roll_out(1)
        early.exits(0, "revision 1 of till on shop-1-1: complete")
        self.wait(second, ":1").exits(0)

        # A node that reaches its neighbor would take the revisions from there.
        self.set_link(second, self.office, False)
        self.set_link(second, first, False)
        self.roll_out(2)
        self.wait(first, ":2").exits(0)
        self.ask(second, ":2").exits(1, "revision 1 is active")
        self.roll_out(3)
        self.wait(first, ":3").exits(0)

        self.set_link(first, self.office, False)
        first.stop()
        first.start()
        self.ask(first, ":3").exits(0, "complete")
        for version in ":2", ":1", f"@{Image(1).digest}":
            self.ask(first, version).exits(0, "still stored")
        self.assertTrue(first.serves("site/app:1", Image(1)))
        self.ask(first, ":4").exits(1, "timed out")

        self.set_link(second, self.office, True)
        self.set_link(second, first, True)
        second.command("reload")
        self.wait(first, ":3", "--all-nodes").exits(0)
        # The second node has skipped this revision.
        self.wait(second, ":2").exits(0, "still stored")
        self.assertTrue(second.serves("site/app:2", Image(2)))

    def test_all_nodes_includes_one_without_a_link_and_one_that_fails(self):
        self.set_link(self.second, self.office, False)
        self.roll_out(1)
        self.wait(self.first, ":1", "--all-nodes").exits(0)
        self.ask(self.second, ":1").exits(0, "complete")
        third = self.site.add_node(more='[[policy]]\ntag = "2"\naction = "deny"\nreason = "untested"\n')
        self.wait(third, ":1").exits(0)
        self.roll_out(2)
        self.wait(self.first, ":2").exits(0)
        self.wait(self.second, ":2").exits(0)
        self.ask(self.first, ":2", "--all-nodes").exits(65, "on shop-1-3: failed")

    def test_a_node_without_the_content_needs_the_replica(self):
        self.roll_out(1, "--replicas", "1")
        self.wait(self.first, ":1", "--all-nodes").exits(0)
        stored = {node: json.loads(node.command("status", "--json").stdout)["node"]["store"]["bytes"] for node in (self.first, self.second)}
        other, replica = sorted(stored, key=stored.get)
        self.set_link(other, self.office, False)
        replica.stop()
        wait_until(lambda: self.ask(other, ":1").process.wait() == 1, "the replica is missed")
        waiter = self.wait(other, ":1")
        waiter.logs("content is missing at the site")
        self.set_link(replica, self.office, False)
        replica.start()
        waiter.exits(0, "complete")


class Refusals(SiteScenario):
    def test_access_https_and_failures(self):
        hq = self.head_office()
        shop = self.enrolled_shop("shop-a", more='[[policy]]\ntag = "beta"\naction = "deny"\nreason = "secret reason"\n')

        def wait(tag, *options, scheme="http", timeout="100s"):
            return Waiter(self, f"{scheme}://127.0.0.1:{shop.port}", f"{hq.host}/site/till:{tag}", *options, timeout=timeout)

        def roll_out(tag):
            self.expect(hq.push("site/till", tag, Image(tag), hq.ci), 201)
            hq.command("rollout", "create", "till", "--from", f"site/till:{tag}", "--to", "shop-*")

        def configure(text):
            (shop.folder / "conf.d").mkdir(exist_ok=True)
            shop.write("conf.d/test.toml", text)
            shop.stop()
            shop.start()

        roll_out("1")
        wait("1").exits(0)
        roll_out("beta")
        self.assertNotIn("secret reason", wait("beta").exits(65, "a policy or an access rule denies"))
        local = shop.command("rollout", "wait", "till", "--image", f"{hq.host}/site/till:beta", check=False)
        self.assertIn("secret reason", local.stderr)
        self.assertEqual(json.loads(wait("1", "--json", timeout="0s").exits(0))["revision"], 1)

        configure('[[access.rule]]\ncontent = "*"\nwho = "anyone"\ngrant = "public"\n')
        answers = {wait(tag, timeout="0s").exits(1, "private images do not count") for tag in ("1", "beta", "absent")}
        self.assertEqual(len(answers), 1)
        configure('[access]\nstatus = "viewer"\n')
        self.assertNotIn("till", wait("1").exits(77))

        configure("[tls]\nallow_http = false\n")
        wait("1").exits(64, "use https://")
        wait("1", scheme="https", timeout="0s").exits(69, "--insecure")
        wait("1", "--insecure", scheme="https").exits(0)

    def test_a_node_that_is_not_enrolled(self):
        Waiter(self, self.node("").url, "app:1").exits(78, "is not enrolled")

    @at_date_of("former-images")
    def test_reads_the_released_record_of_former_images(self):
        node = self.node()
        node.configure(f'[[registry.upstream]]\nname = "registry.test"\nurl = "http://127.0.0.1:{free_port()}"\n')
        shutil.copytree(RELEASED / "fleet", node.folder / ".local/share/edgenode/fleet")
        node.start()
        Waiter(self, node.url, f"{APP}:v1", timeout="0s").exits(1, "no longer stored")

    @needs_previous
    def test_a_node_of_the_previous_release(self):
        node = self.node()
        node.program = PREVIOUS
        node.configure("")
        node.start()
        Waiter(self, node.url, "app:1").exits(69, "upgrade it")


class Downloads(RolloutScenario):
    def test_an_interrupted_download_is_no_failure_but_an_untrusted_signer_is(self):
        self.office(*builds())
        shop = self.shop("shop-a")
        stranger = self.shop("shop-b", keys=f'trusted_keys = ["{shop.command("key").stdout.strip()}"]', trusts=False)
        shop.link.budget = shop.link.count + 100_000
        self.create()
        Waiter(self, stranger.url, f"{APP}:v1").exits(65, "has refused the newest revision")
        wait_until(lambda: shop.link.is_down, "the link fails during the download")
        Waiter(self, shop.url, f"{APP}:v1", timeout="0s").exits(1, "revision 1 of till on shop-a")
        self.restart(shop)
        waiter = Waiter(self, shop.url, f"{APP}:v1")
        waiter.logs("the download is interrupted")
        self.restore(shop)
        waiter.exits(0, "complete")


@needs_kubelets
class Pods(ChartScenario):
    def serve_dns(self):
        """The cluster has no DNS server. This one knows only the Service's full name, so the pod needs its search list."""
        address = self.cluster.api("GET", "/api/v1/namespaces/edgenode/services/edgenode")["spec"]["clusterIP"]
        with inside(f"/proc/{self.cluster.control.pid}/ns/net"):
            serve_dns(self, CONTROL, {"edgenode.edgenode.svc.cluster.local": address}.get)

    def apply(self, heading, version):
        manifest = recipe(PAGE, heading).replace("till:1.4", f"till:{version}")
        self.assertIn(NODE_IMAGE, manifest)
        self.cluster.run("kubectl -n shop apply -f -", manifest)

    def log(self, target):
        return self.cluster.control.attempt(f"kubectl -n shop logs {target} -c rollout").stdout

    def assert_available(self):
        self.cluster.run("kubectl -n shop rollout status deployment/till --timeout=200s")

    def test_the_documented_init_container_and_job(self):
        self.enterContext(mock.patch.dict(KUBELET, clusterDomain="cluster.local"))
        self.start_cluster("trixie")
        office = HeadOffice(self.cluster)
        office.create_join_secret()
        self.release.install()
        self.release.wait_for("status", lambda output: office.registry in output)
        self.serve_dns()
        self.addCleanup(lambda: print(self.log("deployment/till")))
        self.cluster.run("kubectl create namespace shop && kubectl label namespace shop pod-security.kubernetes.io/enforce=restricted")

        self.apply("In an init container", "1")
        poll(lambda: "knows no revision of till" in self.log("deployment/till"), "the init container waits", 120)
        for version in "1", "2":
            image = f"{office.registry}/site/till:{version}"
            office.push(image, application(version))
            office.command(f"rollout create till --from {image} --to shop-oslo")
            self.assert_available()
        self.apply("In a GitOps hook", "2")
        self.cluster.run("kubectl -n shop wait --for=condition=Complete job/till-rollout --timeout=200s")
        self.assertRegex(self.log("job/till-rollout"), "revision 2 of till on .*: complete")

        self.cluster.cut_wan()
        self.cluster.run("kubectl -n edgenode delete pods --all && kubectl -n shop delete pods -l app=till --grace-period=1")
        poll(lambda: "still stored" in self.log("deployment/till"), "the old pod passes offline")
        self.assert_available()
