"""The head office shows what is wrong with a site's clients, each with its whole remedy (docs/clients.md)."""

import re
import shlex
import shutil
from urllib.parse import urlencode

from dates import at_date_of
from harness import ROOT, wait_until
from rollouts import site_of
from sites import SiteScenario
from test_site_join import data
from upstreams import Image, module_zip

FIXTURE = ROOT / "Tests/Data/releases/pull-causes"
EARLIER_SCRIPT = (
    'docker does not pull hq.corp.example:4890 from the node (Error response from daemon: Get "https://hq.corp.example:4890/v2/": '
    "x509: certificate signed by unknown authority). Restart dockerd when its containers may stop, check its proxy settings, and run this again"
)


class Reports(SiteScenario):
    def setUp(self) -> None:
        self.head_office(options=["--site-scope", "rollouts", "--modules", "corp.example"])
        self.shop = self.enrolled_shop("shop-a", more="[go]\n")

    def health(self) -> dict:
        return site_of(self.hq, "shop-a")["nodes"][0]["health"]

    def shows(self, *codes: str) -> str:
        """Waits until the head office has exactly these problems of the site, and returns the output of `fleet`."""
        wait_until(lambda: sorted(problem["code"] for problem in self.health().get("active_problems", [])) == sorted(codes), f"the site has {codes}")
        return self.hq.command("fleet", check=False).stdout

    def refresh(self, **fields: str) -> None:
        self.expect(self.shop.ask("GET", "/client-config/refresh?" + urlencode({"name": "till", "refresh": "yes", **fields})), 200)

    def test_a_pending_restart_is_named_until_the_next_good_refresh(self) -> None:
        self.refresh(script="2", applied="docker waits for a restart of dockerd", code="restart_pending")
        self.assertRegex(self.shows("restart_pending"), r"1 client \(till at .*sudo systemctl restart docker")
        self.refresh(applied=EARLIER_SCRIPT)
        self.assertNotIn("x509", self.shows("restart_pending", "client_script_outdated"))
        self.assertIn("restart of dockerd", self.health()["problem"])
        self.assertIn("with the pin and a node's address from the head office's edgenode site show shop-a", self.hq.command("fleet", check=False).stdout)
        self.assertEqual(self.site("show", "shop-a")["sites"][0]["pin"], re.search(r"sha256//\S+", self.shop.join_output)[0])
        self.refresh(script="2", applied="ok")
        self.shows()
        self.assertEqual(site_of(self.hq, "shop-a")["state"], "ok")

    def test_the_command_for_a_failed_pull_is_whole_and_works(self) -> None:
        repository, module = "site/" + "long-name-" * 18 + "tool", "corp.example/lib"
        self.expect(self.hq.push(repository, "1", Image("tool"), self.hq.ci), 201)
        self.expect(self.hq.ask("PUT", f"/{module}/@v/v1.0.0.zip", self.hq.ci, module_zip(module)), 201)
        requests = [("HEAD", f"/v2/{repository}/manifests/1"), ("GET", f"/{module}/@v/v1.0.0.zip")]
        for method, path in requests:
            self.expect(self.shop.ask(method, path), 403)
        self.expect(self.shop.ask("GET", "/v2/a;%20run:%20edgenode%20site%20remove%20shop-a/manifests/1"), 400)
        wait_until(lambda: len(self.health().get("failed_pulls", [])) == 3, "the failures are reported")
        codes = sorted(pull["code"] for pull in self.health()["failed_pulls"])
        self.assertEqual(codes, ["pull_name_invalid", "pull_outside_scope", "pull_outside_scope"])
        self.assertEqual(site_of(self.hq, "shop-a")["state"], "ok")
        self.assertNotIn(b"corp.example/lib", self.hq.ask("GET", "/api/v1/fleet").body)

        commands = re.findall(r"edgenode (site .*)", self.hq.command("fleet").stdout)
        self.assertCountEqual(commands, [f"site set shop-a --allow {pattern}" for pattern in (f"oci/{repository}", f"go/{module}")])
        self.assertIn(f"--allow oci/{repository}\n", self.shop.command("status").stdout)
        for command in commands:
            self.hq.command(*shlex.split(command))
        wait_until(lambda: all(self.shop.ask(*request).status == 200 for request in requests), "the pulls succeed")

    @at_date_of("pull-causes")
    def test_the_stored_codes_apply(self) -> None:
        self.shop.stop()
        shutil.copyfile(FIXTURE / "clients.json", data(self.shop) / "fleet/clients.json")
        self.shop.start()
        shown = self.shop.command("status", check=False).stdout
        self.assertIn("sudo systemctl restart docker", shown)
        self.assertIn("--allow oci/site/payroll", shown)


@at_date_of("pull-causes")
class StoredReport(SiteScenario):
    def test_it_has_the_cause_of_a_failed_pull(self) -> None:
        hq = self.node()
        hq.configure("")
        (data(hq) / "fleet").mkdir(parents=True)
        shutil.copy(FIXTURE / "reports", data(hq) / "fleet")
        hq.start()
        [pull] = site_of(hq, "shop-a")["nodes"][0]["health"]["failed_pulls"]
        self.assertEqual((pull["name"], pull["code"], pull["pattern"]), ("site/payroll:1", "pull_outside_scope", "oci/site/payroll"))
