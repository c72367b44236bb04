"""The remedies for the problems of an enrolled site and of its client nodes work as they are printed."""

import struct

from client_nodes import data_directory
from harness import wait_until
from ports import free_port
from remedies import (
    RemedyScenario,
    apply_as_told,
    command,
    named,
    remedy,
    restart,
    run_printed_join,
    set_key,
    wait_until_cleared,
)
from rollouts import wait_until_ok
from runners import start_runner
from test_site_agreement import set_clock
from test_site_reports import copy_disk
from upstreams import Image


class SiteRemedies(RemedyScenario):
    def setUp(self):
        self.head_office()
        self.client_token = self.enrolled_site("shop")
        self.shop, self.repository = self.members[0], f"{self.hq.host}/site/till"

    def release(self, name):
        image = Image(name)
        self.expect(self.hq.push("site/till", "stable", image, self.hq.ci), 201)
        self.hq.command("rollout", "create", "till", "--from", "site/till:stable", "--to", "shop")
        return image

    def wait_until_runs(self, image, *nodes):
        """Waits until the head office sees the newest revision complete, and the nodes serve it."""
        self.hq.command("rollout", "wait", "till", "--timeout", "120s")
        for node in nodes:
            self.wait_until_serves(node, self.repository, "stable", image)


class Machines(SiteRemedies):
    def test_node_offline_then_node_removed_then_enrollment_corrupt(self):
        old = self.shop
        old.stop()
        replace = command(self.site_remedy("node_offline", "is offline"), "site replace")
        new = self.member("shop-2")
        run_printed_join(new, self.hq.command(*replace).stdout)
        new.start()
        self.wait_until_site_cleared("node_offline")
        self.wait_until_runs(self.release("first"), new)

        # Somebody repairs the old machine.
        old.start()
        old.command(*command(remedy(old, "node_removed"), "join"), self.site("token", "shop")["token"])
        wait_until_cleared(old, "node_removed")
        self.wait_until_runs(self.release("second"), old, new)

        new.stop()
        for name in "enrollment.json", "identity.copy":
            (data_directory(new) / "site" / name).write_bytes(bytes(512))
        new.start()
        replace = command(remedy(new, "enrollment_corrupt"), "site replace", SITE="shop", NAME=new.name)
        run_printed_join(new, self.hq.command(*replace).stdout)
        wait_until_cleared(new, "enrollment_corrupt")
        self.wait_until_runs(self.release("third"), old, new)
        wait_until_ok(self.hq, "shop")

    def test_node_cloned(self):
        copy = self.member("shop-2")
        copy_disk(self.shop, copy)
        copy.start()
        text = self.site_remedy("node_cloned", "is cloned")
        token = self.site("token", "shop")["token"]
        copy.command(*command(text, "join"), token)
        self.wait_until_site_cleared("node_cloned")
        self.wait_until_runs(self.release("first"), self.shop, copy)
        wait_until_ok(self.hq, "shop")

    def test_peer_key_shared(self):
        original, copy = self.member("shop-2"), self.member("shop-3")
        original.command("join", self.site("token", "shop")["token"])
        copy_disk(original, copy)
        for node in original, copy:
            node.start()
        text = remedy(self.shop, "peer_key_shared")
        run_printed_join(copy, self.hq.command(*command(text, "site token")).stdout, named(text, r"the printed command with (\S+) on the copy"))
        self.wait_until_site_cleared("node_cloned")
        self.assertIn("or when this node restarts", text)
        restart(self.shop)
        wait_until_cleared(self.shop, "peer_key_shared")
        self.wait_until_runs(self.release("first"), self.shop, original, copy)

    def test_clock_ahead_and_clock_behind(self):
        offset = self.shop.write("offset", "\0" * 8)

        def shift(seconds):
            with offset.open("r+b") as file:
                file.write(struct.pack("q", seconds))

        set_clock(self.shop, 0)
        self.shop.environment["CLOCK_OFFSET_FILE"] = str(offset)
        restart(self.shop)
        for code, seconds in ("clock_ahead", 3 * 3600), ("clock_behind", -3 * 3600):
            shift(seconds)
            self.assertIn("timedatectl set-ntp true", self.site_remedy(code, "3 hours"))
            # This stands for the step that the time service makes.
            shift(0)
            self.wait_until_site_cleared(code)
            self.wait_until_runs(self.release(code), self.shop)

    def test_site_join_failed(self):
        token = self.site("token", "shop", "--single-use")["token"]
        self.member("shop-2").command("join", token)
        late = self.member("shop-3")
        set_key(late, "cluster.join_token_file", str(late.write("join.token", token)))
        late.start()
        file = named(remedy(late, "site_join_failed"), r"put a new one from the head office in (\S+)")
        late.write(file, self.site("token", "shop")["token"])
        wait_until_cleared(late, "site_join_failed")
        self.wait_until_serves(late, self.repository, "stable", self.release("first"))


class Settings(SiteRemedies):
    def test_site_reports_disabled_and_site_registry_blocked_and_site_setting_ignored(self):
        for code, key, value in [
            ("site_reports_disabled", "fleet.report", False),
            ("site_registry_blocked", "registry.public", False),
            ("site_setting_ignored", "fleet.site", "store-12"),
        ]:
            with self.subTest(code):
                set_key(self.shop, key, value)
                restart(self.shop)
                text = remedy(self.shop, code)
                set_key(self.shop, named(text, r"^(\w+\.\w+) .*remove (?:that setting|it on the node)"), None)
                apply_as_told(self.shop, text)
                wait_until_cleared(self.shop, code)
                self.wait_until_runs(self.release(code), self.shop)

    def test_settings_invalid(self):
        set_key(self.shop, "store.high_water", 0.92)
        self.shop.command("reload")
        self.site("config", "shop", "--set", "store.high_water=0.99", "--set", "store.low_water=0.97", "--set", "bandwidth.rate=8 Mbit/s")
        text = self.site_remedy("settings_invalid", "are invalid")
        key = named(text, r"(store\.\w+)")
        self.assertIn(key, self.hq.command(*command(text, "site show")).stdout)
        self.hq.command(*command(text, "site config"), "shop", "--unset", key)
        self.wait_until_site_cleared("settings_invalid")
        wait_until(lambda: "current limit 8 Mbit/s" in self.shop.command("status").stdout, "the other settings apply")

    def test_pull_registry_unknown(self):
        table = self.upstream("app")
        self.assertFalse(self.serves(self.shop, "r.test/app", "1", Image("app")))

        def failure():
            return [line for line in self.hq.command("fleet").stdout.splitlines() if "failed to pull r.test/app" in line]

        [text] = wait_until(failure, "the head office prints the failed pull")
        self.assertIn("add the registry as a [[registry.upstream]] at the head office", text)
        self.hq.write("conf.d/registry.toml", table)
        apply_as_told(self.hq, text)
        self.wait_until_serves(self.shop, "r.test/app", "1", Image("app"))
        wait_until(lambda: not failure(), "the failed pull is no longer listed")


class Releases(SiteRemedies):
    def test_rollout_failed_then_site_rolled_back(self):
        start_runner(self, self.shop)
        crash = self.shop.write("crash", "")
        good = self.release("good")
        text = self.site_remedy("rollout_failed", "rollout till failed")
        crash.unlink()
        self.hq.command(*command(text, "rollout run"))
        self.wait_until_site_cleared("rollout_failed")
        self.wait_until_runs(good, self.shop)

        self.shop.write("crash", "")
        self.release("crashes")
        text = self.site_remedy("rollout_failed", "rollout till failed")
        crash.unlink()
        self.hq.command(*command(text, "rollout rollback"))
        self.wait_until_site_cleared("rollout_failed")
        self.wait_until_runs(good, self.shop)

        self.wait_until_runs(self.release("prints no receipts"), self.shop)
        self.shop.command("rollout", "rollback", "till")
        self.hq.command(*command(self.site_remedy("site_rolled_back", "was rolled back"), "rollout rollback"))
        self.wait_until_site_cleared("site_rolled_back")
        self.wait_until_runs(good, self.shop)


class ClientNodes(SiteRemedies):
    def start_till(self, till):
        """The port stays when the node restarts itself after a join."""
        till.environment["EDGENODE_NODE_LISTEN"] = f"127.0.0.1:{free_port()}"
        super().start_till(till)

    def join_again(self, till, text):
        """Leaves this machine's clients as they are."""
        till.command(*command(text, "join"), self.site("token", "shop", "--client")["token"], "--no-configure")

    def test_client_site_unreachable_then_setting_ignored_then_node_removed_then_enrollment_corrupt(self):
        till = self.till(self.client_token)
        self.shop.stop()
        image = self.release("first")
        self.assertFalse(self.serves(till, self.repository, "stable", image))
        self.assertIn("start a node of the site", remedy(till, "client_site_unreachable"))
        self.shop.start()
        wait_until_cleared(till, "client_site_unreachable")
        self.wait_until_runs(image, till)

        set_key(till, "upstream.parent", f"http://127.0.0.1:{free_port()}")
        restart(till)
        text = remedy(till, "client_setting_ignored")
        set_key(till, named(text, r"^(\w+\.\w+) .*remove that setting"), None)
        apply_as_told(till, text)
        wait_until_cleared(till, "client_setting_ignored")

        self.site("remove", "shop", "--node", till.name, "--client")
        self.join_again(till, remedy(till, "client_node_removed"))
        wait_until_cleared(till, "client_node_removed")
        self.wait_until_runs(self.release("second"), till)

        till.stop()
        for name in "enrollment.json", "identity.copy":
            (data_directory(till) / "client" / name).write_bytes(bytes(512))
        till.start()
        self.join_again(till, remedy(till, "client_enrollment_corrupt"))
        wait_until_cleared(till, "client_enrollment_corrupt")
        self.wait_until_runs(self.release("third"), till)

    def test_client_node_cloned(self):
        till, copy = self.till(self.client_token), self.new_till("till-2")
        copy_disk(till, copy)
        self.start_till(copy)
        self.join_again(copy, self.site_remedy("client_node_cloned", "several machines use the key"))
        self.wait_until_site_cleared("client_node_cloned")
        self.wait_until_runs(self.release("first"), till, copy)
