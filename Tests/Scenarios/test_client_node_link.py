"""Releases, settings, logs and upgrades reach client nodes through the site's nodes (docs/client-nodes.md)."""

import base64
import json
import os
import shutil
import subprocess

from client_nodes import (
    OPEN_TO_CLIENTS,
    ClientNodeScenario,
    data_directory,
    enrollment,
    member_in_use,
    problems,
)
from cluster import status
from dates import at_date_of
from harness import PROGRAM, ROOT, basic, freeze, token, token_table, wait_until
from requirements import LATEST, needs_latest
from rollouts import fleet, hours, key_of, pins, progress
from runners import start_runner
from test_release_runner import runs
from test_site_diagnostics import ask, messages, states
from test_site_names import told
from upstreams import Image, Registry

RELEASED = ROOT / "Tests/Data/releases/client-link"
HOSTED = '[registry]\nhosts = ["edge.test"]\n[[registry.hosted]]\nname = "site"\npush = ["anyone"]\n'
IMAGES = [Image(f"build {number}") for number in range(1, 5)]


def rollouts(node):
    """A node's own progress, by rollout."""
    return (status(node).get("site") or {}).get("rollouts", {})


def key_bytes(node):
    return base64.urlsafe_b64decode(key_of(node).rpartition(":")[2] + "=")


def setting(node, key):
    lines = node.command("config", "show").stdout.splitlines()
    return next(line for line in lines if line.startswith(f"{key} = "))


class LinkScenario(ClientNodeScenario):
    def release(self, build, *options, signer=None, to="*", name="till"):
        """Pushes a build as site/app:stable, and creates a revision."""
        signer = signer or self.hq
        self.expect(signer.push("site/app", "stable", IMAGES[build - 1], getattr(signer, "ci", None)), 201)
        signer.command("rollout", "create", name, "--from", "site/app:stable", "--to", to, *options)

    def wait(self, node, *options, name="till"):
        return node.command("rollout", "wait", name, "--timeout", "90s", *options)

    def has_run(self, till, *revisions):
        """Waits until the program has succeeded for the last of the revisions, and checks that it ran for no other."""

        def is_done():
            now = rollouts(till).get("till", {})
            return now.get("active_revision") == revisions[-1] and now.get("run", {}).get("state") == "succeeded"

        try:
            wait_until(is_done, f"{till.name} has run revision {revisions[-1]}")
        except AssertionError as error:
            for node in till, *getattr(self, "members", []):
                error.add_note(f"{node.name}: {rollouts(node)}\n{node.log[-2000:]}")
            error.add_note((till.folder / "runner.log").read_text())
            raise
        self.assertEqual(runs(till), list(revisions))

    def waits(self, till, detail):
        wait_until(lambda: detail in rollouts(till).get("till", {}).get("detail", ""), f"{till.name} waits {detail}")

    def is_active(self, node, revision):
        wait_until(lambda: rollouts(node).get("till", {}).get("active_revision") == revision, f"revision {revision} is active")

    def by_use(self, till):
        """Returns the member that a client node uses, and then the other one."""
        port = wait_until(lambda: member_in_use(till), f"{till.name} uses a member")
        return sorted(self.members, key=lambda node: node.port != port)


class EnrolledSite(LinkScenario):
    def test_a_till_follows_releases_and_rollbacks_across_a_failover(self):
        hq = self.head_office()
        till = self.till(self.enrolled_site(count=2))
        start_runner(self, till)
        self.release(1, to="depot", name="tools")
        self.release(1)
        self.has_run(till, 1)
        image = f"{hq.host}/site/app:stable@{IMAGES[0].digest}"
        self.assertEqual((till.folder / "runs").read_text(), f"till 1 {image}\n")
        self.wait(till, "--run")
        self.wait(till, "--image", image)
        self.assertEqual((list(rollouts(till)), pins(till)), (["till"], []))

        # The other member misses revision 2, and the link dies before the till has to use it.
        first, second = self.by_use(till)
        self.is_active(second, 1)
        second.stop()
        self.release(2)
        self.has_run(till, 1, 2)
        hq.stop()
        first.stop()
        second.start()
        self.waits(till, "to agree on the active revision")
        first.start()
        second.stop()
        self.wait(till, "--run")

        self.assertIn("follows the site's nodes", till.command("rollout", "rollback", "till", check=False).stderr)
        first.command("rollout", "rollback", "till")
        self.has_run(till, 1, 2, 1)
        (till.folder / "block").touch()
        (till.folder / "crash").touch()
        first.command("rollout", "rollback", "till", "--revision", "2")
        wait_until(lambda: runs(till) == [1, 2, 1, 2], "the program runs")
        first.stop()
        (till.folder / "block").unlink()
        wait_until(lambda: "rollout_failed" in problems(till), "the till has the result")
        till.stop()
        for node in hq, first, till:
            node.start()
        wait_until(lambda: progress(hq, "shop").get("run", {}).get("exit_status") == 3, "the head office has the result")

        (till.folder / "crash").unlink()
        hq.command("rollout", "rollback", "till")
        self.has_run(till, 1, 2, 1, 2, 3)
        self.wait(hq, "--run")

    def test_the_first_rollout_from_a_private_registry_names_it_to_a_till(self):
        registry = self.serve(Registry([basic("edge", "secret")]))
        registry.add("retail/pos", "1", IMAGES[0])
        hq = self.head_office(options=["--site-scope", "rollouts"])
        # A node that applies its names periodically can be in time for one rollout by chance.
        hosts = [f"registry-{number}.corp.example" for number in range(4)]
        login = f'user = "edge"\npassword_file = "{hq.write("password", "secret")}"'
        path = hq.folder / "cluster.toml"
        path.write_text(path.read_text() + "".join(registry.table(host, login) for host in hosts))
        hq.command("reload")

        till = self.till(self.enrolled_site())
        (member,) = self.members
        # A node writes setup.json only on a machine whose clients are configured.
        (data_directory(till) / "setup-result.json").write_text('{"entries": []}')
        facts = data_directory(till) / "setup.json"
        wait_until(facts.exists, "the till writes the settings of its clients")

        for number, host in enumerate(hosts):
            self.assertNotIn(host, facts.read_text())
            hq.command("rollout", "create", f"pos-{number}", "--from", f"{host}/retail/pos:1", "--to", "shop")
            self.wait(hq, name=f"pos-{number}")
            self.assertIn(host, told(member))
            wait_until(lambda host=host: host in facts.read_text(), f"the till learns of {host}")
            self.assertEqual(self.expect(till.ask("GET", f"/v2/retail/pos/manifests/1?ns={host}"), 200).body, IMAGES[0].manifest)

    def test_settings_and_diagnostics_reach_a_till(self):
        hq = self.head_office()
        till = self.till(self.enrolled_site(count=2))

        def logs():
            result = hq.command("site", "logs", "shop", "--node", "till-1", "--json", check=False)
            return result.returncode == 0 and json.loads(result.stdout)["nodes"]

        (answer,) = wait_until(logs, "the till answers")
        self.assertIn(f"serving url=http://127.0.0.1:{till.port}", messages(answer))
        self.assertNotIn(enrollment(till)["profile"]["login"], json.dumps(answer))

        changes = ["log.level=debug", "store.capacity=500 GiB", "bandwidth.rate=1 Mbit/s"]
        hq.command("site", "config", "shop", *(word for change in changes for word in ("--set", change)))
        wait_until(lambda: "applied the head office's settings" in till.log, "the till has confirmed the settings")
        self.assertIn('"debug"', setting(till, "level"))
        self.assertNotIn("500 GiB", setting(till, "capacity"))

        self.by_use(till)[0].stop()
        wait_until(logs, "the till answers through the other member")
        doctor = ["site", "doctor", "shop", "--node", "till-1", "--offline"]
        wait_until(lambda: f" as process {till.process.pid}\n" in hq.command(*doctor, check=False).stdout, "the till has run its checks")

    def test_a_member_offers_itself_to_tills_as_soon_as_its_profile_permits(self):
        """A profile that release 0.5.0 has saved lacks the removals, so the member's first report has no address for tills."""
        hq = self.head_office()
        for site in "oslo", "bergen", "bodo":
            node = self.member(f"{site}-1")
            # The default, with which the next regular report is an hour away.
            node.environment["EDGENODE_FLEET_INTERVAL"] = "30s"
            node.command("join", self.add_site(site))
            file = data_directory(node) / "site/enrollment.json"
            saved = json.loads(file.read_text())
            del saved["profile"]["clientRevocations"], saved["profile"]["removedNodes"]
            file.write_text(json.dumps(saved))
            node.start()
            wait_until(lambda site=site: hq.command("site", "token", site, "--client", check=False).stdout, f"{site} has a token")


class SeedList(LinkScenario):
    def test_a_till_follows_the_member_that_signs_the_rollouts(self):
        till = self.till(self.seed_list_site(more=HOSTED + OPEN_TO_CLIENTS))
        (signer,) = self.members
        start_runner(self, till)
        self.release(1, signer=signer)
        self.has_run(till, 1)
        self.wait(till, "--image", (till.folder / "runs").read_text().split()[2])
        self.release(2, "--window", hours(3, 4), signer=signer)
        self.waits(till, "for the window")
        self.release(3, "--window", hours(-1, 1), signer=signer)
        self.has_run(till, 1, 3)
        signer.command("rollout", "remove", "till")
        wait_until(lambda: not rollouts(till), "the till has dropped the rollout")

    def test_a_till_learns_only_of_content_that_it_may_pull(self):
        till = self.till(self.seed_list_site(more=HOSTED.replace("anyone", "token:ci") + token_table("ci")))
        self.members[0].ci = token("ci")
        self.release(1, signer=self.members[0], name="tools")
        self.release(1, signer=self.members[0])
        start_runner(self, till)
        wait_until(lambda: "rollout_failed" in problems(till), "the rollout has failed on the till")
        self.assertIn("may not pull", till.command("rollout", "status", "till", check=False).stdout)
        self.assertEqual((list(rollouts(till)), runs(till)), (["till"], []))


@at_date_of("client-link")
class Released(LinkScenario):
    def test_the_stored_formats_open(self):
        till = self.till(self.seed_list_site())
        (member,) = self.members
        for node, folder in (member, "member"), (till, "till"):
            node.stop()
            shutil.copytree(RELEASED / folder, data_directory(node), dirs_exist_ok=True)
        file = data_directory(till) / "fleet/releases.json"
        file.write_text(json.dumps(json.loads(file.read_text()) | {"enrollment": enrollment(till)["id"]}))
        for node in member, till:
            node.start()
            self.assertNotRegex(node.log, "failed to read|corrupt")
        stored = rollouts(till)["till"]
        self.assertEqual((stored["state"], stored["active_revision"], stored["run"]["state"]), ("waiting", 1, "succeeded"))


class Slow(LinkScenario):
    def test_a_till_waits_for_canaries_and_windows_and_skips_what_it_missed(self):
        hq = self.head_office()
        canary = self.till(self.enrolled_site("pilot"), "pilot-till")
        till = self.till(self.enrolled_site("shop"))
        for node in canary, till:
            start_runner(self, node)
        self.release(1)
        self.has_run(till, 1)
        self.has_run(canary, 1)
        self.wait(hq, "--run")

        (canary.folder / "crash").touch()
        self.release(2, "--canary", "pilot")
        self.assertIn("no database", hq.command("rollout", "wait", "till", "--timeout", "90s", check=False).stderr)
        self.waits(till, "for the canary sites")
        (canary.folder / "crash").unlink()
        self.release(2, "--window", hours(3, 4))
        self.waits(till, "for the window")

        till.stop()
        for build in 3, 4:
            self.release(build)
            self.is_active(self.members[0], build + 1)
        till.start()
        self.has_run(till, 1, 5)

    def test_a_till_that_is_off_fails_no_diagnostic_command(self):
        hq = self.head_office()
        till = self.till(self.enrolled_site())

        def state():
            result = hq.command("site", "alarms", "shop", "--node", "till-1", "--json", check=False)
            return result.stdout and json.loads(result.stdout)["nodes"][0]["state"]

        wait_until(lambda: state() == "answered", "the till answers")
        till.stop()
        for verb in "logs", "alarms":
            self.assertEqual(states(ask(hq, verb, "shop")), {"shop-1": "answered"})
        wait_until(lambda: state() == "offline", "the till is off")

    def test_a_release_arrives_after_the_member_in_use_has_frozen(self):
        self.head_office()
        till = self.till(self.enrolled_site(count=2))
        start_runner(self, till)
        self.release(1)
        self.has_run(till, 1)
        freeze(self.by_use(till)[0].process)
        self.release(2)
        self.has_run(till, 1, 2)

    def test_a_package_passes_through_a_store_of_64_mib(self):
        hq = self.head_office()
        till = self.till(self.enrolled_site(), more='[store]\ncapacity = "64 MiB"\n')
        tree = hq.folder / "package"
        (tree / "DEBIAN").mkdir(parents=True)
        (tree / "program").write_bytes(os.urandom(48 << 20))
        (tree / "DEBIAN/control").write_text("Package: edgenode\nVersion: 9\nArchitecture: amd64\nMaintainer: m\nEdgenode-Store-Format: 1\nDescription: d\n")
        script = """dpkg-deb -Znone --build package && openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out upgrade.key
            openssl pkey -in upgrade.key -pubout -out upgrade.pub"""
        subprocess.run(script, shell=True, cwd=hq.folder, check=True, capture_output=True)
        hq.command("package", "publish", "--key", hq.folder / "upgrade.key", "--as", "site/edgenode:9", f"{tree}.deb")
        hq.command("rollout", "create", "till", "--from", "site/edgenode:9", "--to", "*")

        # These are the calls of packaging/upgrade.sh.
        words = f"--config {till.folder}/cluster.toml"
        start_runner(self, till, script=f"""echo till $ROLLOUT_REVISION >>runs && {till.program} package report {words} &&
            {till.program} package fetch $ROLLOUT_IMAGES --keys {hq.folder}/upgrade.pub --architecture amd64 --output layer {words}""")
        self.has_run(till, 1)
        self.assertGreater((till.folder / "layer").stat().st_size, 48 << 20)
        self.assertIn("reported 0", (till.folder / "runner.log").read_text())

    @needs_latest
    def test_a_till_uses_the_new_member_beside_one_of_release_0_5_0(self):
        hq = self.head_office()
        site_token = self.add_site("shop")
        self.members = [self.member("shop-1"), self.member("shop-2")]
        for node in self.members:
            node.program = LATEST
            node.command("join", site_token)
        # The node with the lower key polls for the site, and so gets the head office's requests.
        max(self.members, key=key_bytes).program = PROGRAM
        for node in self.members:
            node.start()
        till = self.till(wait_until(lambda: hq.command("site", "token", "shop", "--client", check=False).stdout, "the site has a token"))
        start_runner(self, till)
        self.release(1)
        self.has_run(till, 1)
        self.wait(hq, "--run")
        self.assertEqual(states(ask(hq, "logs", "shop", "--node", "till-1")), {"till-1": "answered"})
        self.assertEqual(len(fleet(hq)["sites"][0]["nodes"]), 2)
