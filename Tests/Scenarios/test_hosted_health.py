"""Lost and endangered hosted content is named to operators, and the remedy in each message works."""

import json
import random
import re
import shutil

from cluster import ClusterScenario, status
from harness import Scenario, token, token_table, wait_until
from ports import free_network
from upstreams import Image, Registry, module_zip

IMAGES = '[[registry.hosted]]\nname = "site"\npush = ["anyone"]\n'
MODULES = '[[go.hosted]]\nmodules = ["corp.example/*"]\npush = ["anyone"]\n'
REPLICATED = IMAGES + "replicas = 2\n"
ZIP = "/corp.example/lib/@v/v1.0.0.zip"
CONDITIONS = ("missing", "unavailable", "under_replicated")


def large_image(seed, size=100_000):
    """The layer is too large for a pack, so it has a file of its own."""
    return Image(seed, random.Random(seed).randbytes(size))


def layer_file(node, image):
    return next(node.folder.rglob(f"store/blobs/*/*/{image.layer_digest.split(':')[1]}"), None)


def flip_bit(node, image):
    path = layer_file(node, image)
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 1
    path.chmod(0o600)
    path.write_bytes(data)


def names(node, condition):
    """What the node's own commands see."""
    hosted = json.loads(node.command("status", "--json").stdout)["node"]["hosted"]
    return [item["name"] for item in hosted[condition]["items"]]


def totals(node):
    hosted = status(node)["hosted"]
    return tuple(hosted.get(condition, {}).get("total") for condition in CONDITIONS)


def await_totals(node, *wanted):
    wait_until(lambda: totals(node) == wanted, f"{wanted} are {CONDITIONS}")


def metrics(node):
    text = node.ask("GET", "/metrics").body.decode()
    return {name: int(value) for name, value in re.findall(r"(?m)^edgenode_hosted_(\w+) (\d+)$", text)}


def await_alarm(node, text):
    def alarm():
        return next((line for line in node.command("alarms").stdout.splitlines() if text in line), None)

    wait_until(lambda: text in node.log, f"the log says {text!r}")
    return wait_until(alarm, f"an alarm says {text!r}")


def doctor(node):
    findings = json.loads(node.command("doctor", "--offline", "--json", check=False).stdout)
    return "\n".join(f"{f['verdict']} {f['text']}" for f in findings if f["subject"] == "hosting")


def stop_cleanly(node):
    node.process.terminate()
    node.process.wait()


class Pulls(Scenario):
    def expect_pull(self, node, repository, tag, image):
        self.assertEqual(self.expect(node.ask("GET", f"/v2/{repository}/manifests/{tag}"), 200).body, image.manifest)
        for digest, blob in image.blobs.items():
            self.assertEqual(self.expect(node.ask("GET", f"/v2/{repository}/blobs/{digest}"), 200).body, blob)


class SingleNode(Pulls):
    def test_a_flipped_bit_names_its_tags_until_one_is_pushed_again(self):
        site, first = self.node(IMAGES), large_image("first")
        for tag, image in [("v1", first), ("v2", Image("second", first.layer)), ("sound", large_image("sound"))]:
            self.expect(site.push("site/app", tag, image), 201)
        self.assertEqual(doctor(site), "ok all hosted content is stored with all its replicas")
        flip_bit(site, first)

        verified = site.command("verify", check=False)
        self.assertEqual(verified.returncode, 1)
        self.assertEqual(re.findall(r"(?m)^missing: (.*)", verified.stderr), ["site/app:v1", "site/app:v2"])
        alarms = [await_alarm(site, text) for text in ("was corrupt on disk", "hosted content is missing")]
        for text in [*alarms, verified.stderr, site.command("status").stdout]:
            self.assertRegex(text, "site/app:v1, site/app:v2.* push .*edgenode restore DIR")
            self.assertNotRegex(text, "fetched again|sound")
        self.assertEqual(doctor(site), "PROBLEM hosted content is missing: site/app:v1, site/app:v2")
        zeros = dict.fromkeys(("unavailable", "under_replicated", "unconfigured"), 0)
        self.assertEqual(metrics(site), {"health_known": 1, "log_writable": 1, "missing": 2, **zeros})

        stop_cleanly(site)
        verified = site.command("verify", check=False)
        self.assertEqual(verified.returncode, 1)
        self.assertIn("missing: site/app:v2\n", verified.stderr)
        self.assertIn("warning the health of hosted content is unknown", doctor(site))
        site.start()
        await_alarm(site, "hosted content is missing: site/app:v1, site/app:v2")

        self.expect(site.ask("HEAD", f"/v2/site/app/blobs/{first.layer_digest}"), 404)
        self.expect(site.push("site/app", "v1", first), 201)
        await_totals(site, 0, 0, 0)
        self.expect_pull(site, "site/app", "v2", Image("second", first.layer))
        site.command("verify")

    def test_missing_content_is_restored_from_a_backup_or_deleted(self):
        site, saved, unsaved = self.node(IMAGES), large_image("saved"), large_image("unsaved")
        self.expect(site.push("site/app", "saved", saved), 201)
        site.command("backup", site.folder / "backup")
        self.expect(site.push("site/app", "unsaved", unsaved), 201)
        for image in (saved, unsaved):
            flip_bit(site, image)
        site.command("verify", check=False)
        await_totals(site, 2, 0, 0)
        site.command("restore", site.folder / "backup")
        await_totals(site, 1, 0, 0)
        self.expect_pull(site, "site/app", "saved", saved)
        site.command("rm", "--yes", *names(site, "missing"))
        await_totals(site, 0, 0, 0)
        site.command("verify")

    def test_content_without_a_table_is_deleted_by_the_names_in_the_warning(self):
        # Names without a known registry now mean the default one.
        common = '[registry]\npublic = false\ndefault = "far.test"\n' + self.serve(Registry()).table("far.test")
        site = self.node(common + IMAGES + MODULES)
        self.expect(site.push("site/app", "v1", Image("a")), 201)
        self.expect(site.ask("PUT", ZIP, body=module_zip("corp.example/lib")), 201)
        site.configure(common)
        site.command("reload")
        site.command("rm", "--yes", *names(site, "unconfigured"))
        wait_until(lambda: "hosted" not in status(site), "the node hosts nothing")

    def test_lists_are_bounded_and_name_only_what_the_viewer_may_pull(self):
        rule = '[[access.rule]]\ncontent = ["oci/site/a"]\nwho = ["token:reader"]\ngrant = "private"\n'
        tokens = token_table("ci") + token_table("reader")
        site = self.node(IMAGES.replace("anyone", "token:ci") + tokens + rule)
        image = large_image("a")
        self.expect(site.push("site/a", "shown", image, token("ci")), 201)
        many = f"{image.digest}?tag=" + "&tag=".join(f"secret{number}" for number in range(30))
        self.expect(site.push("site/b", many, image, token("ci")), 201)
        flip_bit(site, image)
        self.assertEqual(site.command("verify", check=False).stderr.count("\nmissing: "), 31)
        await_alarm(site, "and 26 more; push")
        self.assertEqual((len(names(site, "missing")), totals(site)), (20, (31, 0, 0)))
        for login, visible in [(None, set()), (token("reader"), {"shown"}), (token("ci"), {"shown", "secret"})]:
            for path in ("/", "/api/v1/status", "/metrics", "/readyz"):
                text = self.expect(site.ask("GET", path, login), 200).body.decode()
                wanted = visible if path in ("/", "/api/v1/status") else set()
                self.assertEqual(set(re.findall(r"site/\w:(shown|secret)", text)), wanted, (login, path))
        self.assertIn(b"hosted content is missing: 31 private names", site.ask("GET", "/").body)

    def test_a_corrupt_queued_push_is_named_and_delivered_after_another_push(self):
        registry, image = self.serve(Registry()), large_image("queued")
        registry.down = True
        site = self.node(registry.table("far.test", 'push = ["anyone"]'))
        self.expect(site.push("far.test/app", "v1", image), 201)
        flip_bit(site, image)
        found, quarantined = (site.command("verify", check=False).stderr for _ in range(2))
        for text in (found, quarantined, await_alarm(site, "was corrupt on disk")):
            self.assertRegex(text, "queued push of far.test/app:v1.* push it again")
            self.assertNotIn("fetched again", text)
        self.expect(site.push("far.test/app", "v1", image), 201)
        registry.down = False
        wait_until(lambda: registry.digest("app", "v1") == image.digest, "the push is delivered")
        self.assertEqual(registry.blobs["app", image.layer_digest], image.layer)

    def test_content_without_a_table_is_kept_in_a_full_store(self):
        registry, image = self.serve(Registry()), large_image("kept", 8 << 20)
        common = '[store]\ncapacity = "64 MiB"\n' + registry.table("far.test")
        site = self.node(common + IMAGES + MODULES)
        self.expect(site.push("site/app", "v1", image), 201)
        self.expect(site.ask("PUT", ZIP, body=module_zip("corp.example/lib")), 201)

        site.configure(common + IMAGES.replace("site", "renamed"))
        site.command("reload")
        warning = "table: corp.example/lib, site/app"
        wait_until(lambda: warning in site.log, "the reload warns")
        site.stop()
        self.assertIn(warning, site.command("verify").stderr)
        site.start()
        wait_until(lambda: warning in site.log, "the start warns")
        self.assertRegex(site.command("status").stdout, f"WARNING .*{warning}; restore the table")
        self.assertRegex(doctor(site), f"warning .*{warning}")
        self.assertEqual(metrics(site)["unconfigured"], 2)
        self.assertNotIn(b"corp.example", site.ask("GET", "/api/v1/status").body)
        for number in range(10):
            cached = large_image(number, 8 << 20)
            registry.add("other", "v1", cached)
            self.expect(site.ask("GET", f"/v2/far.test/other/blobs/{cached.layer_digest}"), 200)
        site.command("gc")
        self.assertGreater(status(site)["store"]["evicted_objects"], 0)

        site.configure(common + IMAGES + MODULES)
        site.command("reload")
        self.expect_pull(site, "site/app", "v1", image)
        self.assertEqual(self.expect(site.ask("GET", ZIP), 200).body, module_zip("corp.example/lib"))
        self.assertEqual(doctor(site), "ok all hosted content is stored with all its replicas")

    def test_settings_without_effect(self):
        site = self.node()
        dead = ["go/corp.example/lib/*", "go/corp.example/lib@*", "oci/site/ci/*"]
        limits = ", ".join(f'"{pattern}" = "7d"' for pattern in [*dead, "go/corp.*", "oci/*", "oci/site*"])
        site.configure(f"[store]\nmax_unused = {{ {limits} }}\n{IMAGES}{MODULES}require_replicas = true\n")
        warnings = site.command("config", "check").stderr
        self.assertEqual(re.findall(r'max_unused: "(.*?)" has no effect', warnings), dead)
        self.assertIn("[[registry.hosted.retention]]", warnings)
        self.assertIn("require_replicas has no effect with replicas = 1", warnings)
        retention = '[[registry.hosted.retention]]\nrepositories = ["ci/*"]\nkeep_pulled_within = "7d"\n'
        site.configure(IMAGES + retention + MODULES)
        self.assertEqual(site.command("config", "check").stderr, "")


class Cluster(Pulls, ClusterScenario):
    def test_replicas_need_a_cluster_and_the_private_role(self):
        address = f"{free_network()}.1:22891"
        site = self.node(f'[node]\nname = "n1"\n[cluster]\nlisten = "{address}"\n' + REPLICATED)

        def expect_warning(text):
            outputs = [site.command("config", "check").stderr, site.command("status").stdout, doctor(site)]
            for output in outputs:
                self.assertEqual(re.findall("has replicas = 2, but this node (.*?), so", output), text)

        expect_warning(["is not in a cluster"])
        site.stop()
        site.command("cluster", "init")
        site.start()
        expect_warning(["lacks the cluster role `private`"])
        site.command("cluster", "grant", "n1", "private")
        wait_until(lambda: not site.command("config", "check").stderr, "the role is saved")
        expect_warning([])

    def test_a_flipped_bit_is_repaired_from_the_peer_without_a_request(self):
        (first, second), image = self.cluster(2, REPLICATED), large_image("a")
        self.expect(first.push("site/app", "v1", image), 201)
        await_totals(first, 0, 0, 0)
        flip_bit(first, image)
        for text in (first.command("verify", check=False).stderr, await_alarm(first, "was corrupt on disk")):
            self.assertIn("site/app:v1, which is repaired from a peer", text)
            self.assertNotRegex(text, "fetched again|missing|restore")
        await_totals(first, 0, 0, 0)
        second.stop()
        self.expect_pull(first, "site/app", "v1", image)
        first.command("verify")
        self.assertNotIn("hosted content is missing", first.log)

    def test_both_holders_of_a_layer_are_stopped_and_then_wiped(self):
        nodes, image = self.cluster(3, REPLICATED), large_image("a")
        self.expect(nodes[0].push("site/app", "v1", image), 201)
        holders = [node for node in nodes if layer_file(node, image)]
        (witness,) = [node for node in nodes if node not in holders]
        wait_until(lambda: witness.ask("GET", "/v2/site/app/manifests/v1").status == 200, "the tag is known")
        await_totals(witness, 0, 0, 0)

        stop_cleanly(holders[0])
        await_totals(witness, 0, 0, 1)
        self.assertEqual(names(witness, "under_replicated"), ["site/app:v1"])
        holders[1].stop()
        await_totals(witness, 0, 1, 0)
        self.assertEqual(doctor(witness), "PROBLEM hosted content is on no reachable node: site/app:v1")
        self.assertIn("on no reachable node: site/app:v1", witness.command("verify").stderr)

        witness.stop()
        self.assertRegex(witness.command("verify").stderr, "^edgenode: warning: no peer could be asked.* 1 hosted tag.*\n$")
        witness.start()
        # The first scrape usually precedes the count.
        scraped = metrics(witness)
        self.assertEqual(scraped.get("unavailable"), 1 if scraped["health_known"] else None)
        await_totals(witness, 0, 1, 0)
        self.assertNotIn("hosted content is missing", witness.log)

        for holder in holders:
            shutil.rmtree(layer_file(holder, image).parents[3])
            holder.start()
        for node in nodes:
            await_alarm(node, "hosted content is missing: site/app:v1; push")
            self.assertEqual(node.command("verify", check=False).returncode, 1)
        self.expect(witness.push("site/app", "v1", image), 201)
        for node in nodes:
            await_totals(node, 0, 0, 0)
        self.expect_pull(holders[0], "site/app", "v1", image)
