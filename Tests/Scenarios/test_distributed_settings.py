"""A node applies the head office's settings, and goes back if they cut its link (docs/fleet/sites.md)."""

import fcntl
import json
import random
import shutil
import socket
import subprocess
import threading
import time

from full_stores import mount_disk
from harness import PROGRAM, wait_until
from layer_updates import Tunnel
from networks import isolate
from ports import free_port
from requirements import PREVIOUS, needs_previous, needs_root
from rollouts import first_traffic, hours, progress, site_of, wait_until_ok
from sites import SiteScenario
from upstreams import Image

# Requests to a loopback address never use a proxy.
OFFICE = "192.0.2.10"


class SettingsScenario(SiteScenario):
    def configure(self, *assignments, unset=()):
        options = [word for text in assignments for word in ("--set", text)] + [word for key in unset for word in ("--unset", key)]
        self.site("config", "shop", *options)

    def shown(self):
        return self.hq.command("site", "show", "shop").stdout

    def states(self):
        return [node["state"] for node in self.site("show", "shop")["sites"][0]["settings"]["nodes"]]

    def reaches(self, state):
        try:
            wait_until(lambda: self.states() == [state], f"the settings are {state}", 60)
        except AssertionError as error:
            raise AssertionError(f"{error}:\n{self.shown()}\n{self.shop.log}") from None

    def status(self):
        return self.shop.command("status", check=False).stdout

    def roll_out(self, image, *options):
        self.expect(self.hq.push("site/till", "1", image, self.hq.ci), 201)
        self.hq.command("rollout", "create", "till", "--from", "site/till:1", "--to", "shop", *options)


class Layers(SettingsScenario):
    def test_the_own_file_wins_and_only_a_key_that_needs_it_restarts_the_node(self):
        self.head_office()
        self.shop = shop = self.enrolled_shop("shop", more='[store]\ncapacity = "2 GiB"\nhigh_water = 0.7\nlow_water = 0.6\n')
        self.configure("store.capacity=1GiB", "bandwidth.rate=8 Mbit/s")
        self.reaches("applied")
        self.assertIn("current limit 8 Mbit/s", self.status())
        self.assertRegex(self.shown(), r"store\.capacity .*shop-1")
        shown = shop.command("config", "show").stdout
        self.assertIn('rate = "8 Mbit/s"  # the head office (site)', shown)
        self.assertRegex(shown, r'capacity = "2 GiB"  # .*cluster\.toml')
        self.assertEqual(shop.log.count("node identity"), 1)

        self.configure("log.format=json")
        self.reaches("applied")
        self.assertIsNone(shop.process.poll())
        self.assertEqual(shop.log.count("node identity"), 2)
        self.assertIn("message", json.loads(shop.log.splitlines()[-1]))
        self.assertIn("current limit 8 Mbit/s", self.status())

        self.configure("store.low_water=0.9", unset=["log.format"])
        self.reaches("applied")
        shop.stop()
        file = shop.folder / "cluster.toml"
        shop.write(file.name, file.read_text().replace("low_water = 0.6\n", "").replace("0.7", "0.95"))
        shop.start()
        # The node keeps its own high_water, which is below this low_water.
        self.configure("store.high_water=0.99", "store.low_water=0.97")
        self.reaches("invalid")
        self.assertIn("store.low_water", self.status())
        self.assertIn("low_water = 0.9 ", shop.command("config", "show").stdout)
        shop.stop()
        # Now the confirmed low_water conflicts too, which must not keep the node from starting.
        shop.write(file.name, file.read_text().replace("high_water = 0.95", "high_water = 0.88"))
        shop.start()
        self.assertIn("current limit 8 Mbit/s", self.status())
        shop.stop()
        shop.write(file.name, file.read_text().replace("[fleet]\n", "[fleet]\naccept_settings = false\n"))
        shop.start()
        self.reaches("refused")
        self.assertNotIn("8 Mbit/s", self.status())

    def test_the_first_download_is_limited(self):
        self.head_office()
        token = self.add_site("shop")
        self.configure("bandwidth.rate=64 kbit/s")
        self.roll_out(Image("a", random.Random(1).randbytes(2_000_000)))
        self.shop = self.join(token, "shop-1")
        self.reaches("applied")
        self.assertLess(first_traffic(self.shop), 1_000_000)
        self.configure(unset=["bandwidth.rate"])
        self.hq.command("rollout", "wait", "till", "--timeout", "60s")


class RolloutLimits(SettingsScenario):
    def setUp(self):
        self.head_office()
        self.shop = self.enrolled_shop("shop")
        self.limit = self.hq.write("limit.toml", '[bandwidth]\nrate = "4 Mbit/s"\n')

    def test_the_limit_does_not_apply_before_the_window(self):
        self.roll_out(Image("a"), "--settings", self.limit, "--window", hours(2, 3))
        wait_until(lambda: "window" in progress(self.hq, "shop").get("detail", ""), "the node waits for the window")
        self.assertNotIn("distributed settings have changed", self.shop.log)

    def test_a_failed_download_lifts_the_limit_and_pauses(self):
        self.roll_out(Image("a", random.Random(1).randbytes(20_000_000)), "--settings", self.limit)
        first_traffic(self.shop)
        self.assertIn("limit 4 Mbit/s", self.status())
        # A download outlasts an outage, but not a refusal.
        self.site("remove", "shop")
        self.hq.stop()
        self.hq.start()
        wait_until(lambda: "revision 1: failed" in self.shop.log, "the download has failed", 60)
        wait_until(lambda: "limit 4 Mbit/s" not in self.status(), "the limit is lifted")
        before = self.shop.log.count("distributed settings have changed")
        time.sleep(3)
        self.assertLess(self.shop.log.count("distributed settings have changed") - before, 12)


@needs_root
class RoutedScenario(SettingsScenario):
    def setUp(self):
        isolate(self, f"{OFFICE}/32")
        self.head_office(address=OFFICE)
        self.token = self.add_site("shop")

    def machine(self, name, more=""):
        node = super().machine(name, more)
        del node.environment["HTTPS_PROXY"]
        return node


class GoingBack(RoutedScenario):
    def assert_went_back(self, reason):
        self.reaches("reverted")
        wait_until(lambda: "went back" in str(site_of(self.hq, "shop")), "the fleet shows the problem")
        self.shop.wait_for_log_match(f"went back to the previous settings.*{reason}")
        self.assertIn("went back to the previous settings", self.status())
        self.assertNotIn("proxy =", self.shop.command("config", "show").stdout)

    def test_a_dead_proxy_is_given_up_until_it_is_corrected(self):
        self.shop = self.join(self.token, "shop-1")
        self.configure("bandwidth.rate=80 Mbit/s")
        self.reaches("applied")
        self.configure(f"upstream.proxy=http://127.0.0.1:{free_port()}", "bandwidth.rate=90 Mbit/s")
        self.assert_went_back("cannot reach the head office")
        self.assertIn("current limit 80 Mbit/s", self.status())
        image = Image("a")
        self.roll_out(image)
        self.hq.command("rollout", "wait", "till", "--timeout", "60s")
        self.assertEqual(self.expect(self.shop.ask("GET", "/v2/site/till/manifests/1"), 200).headers["Docker-Content-Digest"], image.digest)
        self.configure(unset=["upstream.proxy"])
        self.reaches("applied")
        self.assertIn("current limit 90 Mbit/s", self.status())
        wait_until_ok(self.hq, "shop")

    def test_a_kill_during_the_trial_ends_it(self):
        # This proxy accepts connections and never answers.
        proxy = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        proxy.settimeout(60)
        self.configure(f"upstream.proxy=http://127.0.0.1:{proxy.getsockname()[1]}")
        self.shop = self.join(self.token, "shop-1")
        self.enterContext(proxy.accept()[0])
        self.shop.stop()
        self.shop.start()
        self.assert_went_back("the node stopped before")

    def test_settings_from_the_join_are_given_up_after_the_timeout(self):
        self.configure(f"upstream.proxy=http://127.0.0.1:{free_port()}", "log.requests=true")
        self.shop = self.join(self.token, "shop-1")
        self.assert_went_back("no report reached the head office within 5s")
        self.assertEqual(self.shop.log.count("node identity"), 2)

    def test_settings_are_tried_again_after_an_outage(self):
        self.configure("bandwidth.rate=80 Mbit/s")
        self.shop = self.machine("shop-1")
        self.shop.command("join", self.token)
        self.hq.stop()
        self.shop.start()
        wait_until(lambda: "went back" in self.shop.log, "the trial has timed out")
        self.hq.start()
        self.reaches("applied")
        self.assertIn("current limit 80 Mbit/s", self.status())


class Recovery(RoutedScenario):
    def use_proxy(self, *assignments):
        proxy = self.serve(Tunnel(self.hq))
        self.configure(f"upstream.proxy={proxy.url}", *assignments)
        wait_until(lambda: proxy.count, "the node uses the proxy", 60)
        self.reaches("applied")
        return proxy

    def test_a_confirmed_proxy_that_dies_is_replaced_and_removed(self):
        self.shop = self.join(self.token, "shop-1")
        self.use_proxy().budget = 0
        self.use_proxy().budget = 0
        self.configure(unset=["upstream.proxy"])
        self.reaches("applied")
        self.roll_out(Image("a"))
        self.hq.command("rollout", "wait", "till", "--timeout", "60s")

    def test_the_distributed_proxy_replaces_the_saved_one(self):
        saved = self.serve(Tunnel(self.hq))
        self.shop = self.join(self.token, "shop-1", "--proxy", saved.url)
        proxy = self.use_proxy()
        self.assertIn("overridden by upstream.proxy", self.shop.command("config", "show").stdout)
        self.assertFalse(json.loads(self.shop.command("join", self.token, "--json").stdout)["changed"])
        before = proxy.count
        self.roll_out(Image("a", random.Random(1).randbytes(500_000)))
        self.hq.command("rollout", "wait", "till", "--timeout", "60s")
        self.assertGreater(proxy.count - before, 500_000)
        before, proxy.budget = saved.count, 0
        self.configure(unset=["upstream.proxy"])
        self.reaches("applied")
        self.assertGreater(saved.count, before)

    def test_a_node_that_moves_to_another_site_forgets_the_proxy(self):
        self.shop = self.join(self.token, "shop-1")
        self.use_proxy("bandwidth.rate=80 Mbit/s").budget = 0
        self.shop.command("join", self.add_site("depot"))
        self.assertNotIn("the head office (", self.shop.command("config", "show").stdout)
        self.assertNotIn("80 Mbit/s", self.status())
        wait_until(lambda: "last_seen_seconds" in site_of(self.hq, "depot"), "the node reports")

    def test_join_warns_about_first_settings_that_fail(self):
        self.configure(f"upstream.proxy=http://127.0.0.1:{free_port()}")
        self.shop = self.machine("shop-1")
        self.shop.start()
        self.assertIn("runs without the head office's latest settings", self.shop.command("join", self.token).stderr)
        self.reaches("reverted")

    def test_a_failed_start_keeps_the_proxy(self):
        self.shop = shop = self.machine("shop-1")
        secret = shop.write("secret", "token")
        shop.write("cluster.toml", (shop.folder / "cluster.toml").read_text() + f'[[registry.upstream]]\nname = "a.test"\ntoken_file = "{secret}"\n')
        shop.command("join", self.token)
        shop.start()
        proxy = self.use_proxy("bandwidth.rate=80 Mbit/s")
        shop.stop()

        def repair():
            wait_until(lambda: "failed to start; retrying" in shop.log, "the first attempt has failed")
            shop.write("secret", "token")
            lock.close()

        # Each attempt waits for the store's lock, which leaves time to repair the file before the second.
        lock = self.enterContext((shop.folder / ".local/share/edgenode/store/lock").open())
        fcntl.flock(lock, fcntl.LOCK_EX)
        shop.write("secret", "")
        threading.Thread(target=repair, daemon=True).start()
        before = proxy.count
        shop.start()
        self.reaches("reverted")
        self.assertGreater(proxy.count, before)
        self.assertIn("proxy =", shop.command("config", "show").stdout)
        self.reaches("applied")
        self.assertIn("current limit 80 Mbit/s", self.status())

    def confirm_a_proxy_on_a_full_disk(self, has_reserve):
        self.shop = shop = self.machine("shop-1")
        disk = mount_disk(self, shop, 256 << 20)
        shop.command("join", self.token)
        shop.start()
        self.configure("bandwidth.rate=80 Mbit/s")
        self.reaches("applied")
        # This proxy holds up the trial until the disk is full.
        proxy = self.serve(Tunnel(self.hq))
        proxy.delay = 1
        self.configure(f"upstream.proxy={proxy.url}")
        wait_until(lambda: proxy.count, "the trial has begun")
        if not has_reserve:
            shutil.rmtree(disk / "state-reserve")
        subprocess.run(["dd", "if=/dev/zero", f"of={disk}/filler", "bs=1M"], capture_output=True, check=False)
        proxy.delay = 0
        self.reaches("applied")
        return proxy

    def restart_and_await(self, proxy):
        self.shop.stop()
        self.shop.start()
        self.assertIn("current limit 80 Mbit/s", self.status())
        before = proxy.count
        wait_until(lambda: proxy.count > before, "the node uses the proxy again", 60)
        self.reaches("applied")

    def test_trials_work_on_a_full_disk(self):
        proxy = self.confirm_a_proxy_on_a_full_disk(has_reserve=True)
        self.assertNotIn("failed to save the state", self.shop.log)
        self.restart_and_await(proxy)

    def test_a_trial_that_could_not_be_saved_is_repeated(self):
        proxy = self.confirm_a_proxy_on_a_full_disk(has_reserve=False)
        wait_until(lambda: "failed to save the state" in self.shop.log, "the node warns")
        self.restart_and_await(proxy)


class OlderHeadOffice(SettingsScenario):
    def node(self, configuration=None):
        node = super().node(configuration)
        if not hasattr(self, "hq"):
            node.program = PREVIOUS
        return node

    def run_head_office(self, program):
        self.hq.stop()
        self.hq.program = program
        self.hq.start()

    @needs_previous
    def test_settings_begin_with_its_upgrade_and_survive_its_downgrade(self):
        self.head_office()
        self.shop = self.enrolled_shop("shop")
        self.roll_out(Image("a"), "--settings", self.hq.write("limit.toml", '[bandwidth]\nrate = "90 Mbit/s"\n'))
        self.hq.command("rollout", "wait", "till", "--timeout", "60s")
        self.assertIn("current limit 90 Mbit/s", self.status())
        self.run_head_office(PROGRAM)
        self.configure("bandwidth.rate=80 Mbit/s")
        self.reaches("applied")
        self.run_head_office(PREVIOUS)
        self.roll_out(Image("b"))
        self.hq.command("rollout", "wait", "till", "--timeout", "60s")
        self.assertIn("current limit 80 Mbit/s", self.status())
