"""The remedies for the problems of a single node work as they are printed."""

import random
import shutil
import ssl
import subprocess

from full_stores import MIB, RESERVE, mount_disk
from harness import wait_until
from remedies import (
    RemedyScenario,
    apply_as_told,
    named,
    remedies,
    remedy,
    set_key,
    wait_until_cleared,
)
from requirements import needs_root
from test_site_agreement import set_clock
from test_upstream_incidents import IMAGES, Hub
from upstreams import Image

DAY = 86_400


def wait_until_stored(node, name, prefix="r.test"):
    wait_until(lambda: node.command("warm", "--check", f"{prefix}/{name}:1", check=False).returncode == 0, f"{name} is stored")


class Store(RemedyScenario):
    def large(self, name, size):
        image = Image(name, random.Random(name).randbytes(size))
        self.registry.add(name, "1", image)
        return image

    def assert_caches(self, node, name, image):
        self.assertTrue(self.serves(node, f"r.test/{name}", "1", image))
        wait_until_stored(node, name)

    def test_store_not_writable_because_pins_fill_the_store(self):
        node = self.node(self.upstream() + '[store]\ncapacity = "64 MiB"\n')
        self.large("pinned", 50 * MIB)
        image = self.large("app", 16 * MIB)
        node.command("warm", "--pin", "r.test/pinned:1")

        def printed():
            """Each round of the store's maintenance clears the problem, because the disk itself accepts writes."""
            self.assertTrue(self.serves(node, "r.test/app", "1", image))
            lines = remedies(node, "store_not_writable")
            return lines and lines[0] in node.command("status", check=False).stdout and lines[0]

        text = wait_until(printed, "the node prints store_not_writable")
        set_key(node, named(text, r"raise (\w+\.\w+)"), "128 MiB")
        apply_as_told(node, text)
        wait_until_cleared(node, "store_not_writable")
        self.assert_caches(node, "app", image)

    @needs_root
    def test_store_not_writable_because_another_program_fills_the_disk(self):
        node = self.node()
        disk = mount_disk(self, node, 64 * MIB)
        node.configure(self.upstream())
        node.start()
        image = self.large("app", 4 * MIB)
        (disk / "other.log").write_bytes(bytes(shutil.disk_usage(disk).free - RESERVE // 2))
        self.assertTrue(self.serves(node, "r.test/app", "1", image))
        self.assertIn("free disk space", remedy(node, "store_not_writable"))
        (disk / "other.log").unlink()
        wait_until_cleared(node, "store_not_writable")
        self.assert_caches(node, "app", image)


class KeptImages(RemedyScenario):
    def test_keep_list_unreadable_then_keep_image_missing_then_keep_tag_deleted(self):
        node, image = self.node(), Image("app")
        node.configure(self.upstream("app") + '[registry]\npublic = false\nfresh_for = "0s"\nmiss_for = "0s"\n[keep]\ninterval = "1s"\n')
        file = node.write("compose.yaml", "services:\n  app:\n    image: r.test/ap:1\n")
        set_key(node, "keep.images", [str(file.with_suffix(".yml"))])
        node.start()
        text = remedy(node, "keep_list_unreadable")
        set_key(node, named(text, r"correct (\w+\.\w+)"), [str(file)])
        apply_as_told(node, text)
        wait_until_cleared(node, "keep_list_unreadable")

        text = remedy(node, "keep_image_missing")
        set_key(node, named(text, r"r.test/ap:1 .*correct it .*?(keep\.\w+)"), ["r.test/app:1"])
        apply_as_told(node, text)
        wait_until_cleared(node, "keep_image_missing")
        wait_until_stored(node, "app")

        del self.registry.manifests["app", "1"]
        self.assertRegex(remedy(node, "keep_tag_deleted"), "r.test/app:1 .*push it again")
        self.assertTrue(self.serves(node, "r.test/app", "1", image))
        self.registry.add("app", "1", rebuilt := Image("rebuilt"))
        wait_until_cleared(node, "keep_tag_deleted")
        self.wait_until_serves(node, "r.test/app", "1", rebuilt)


class Upstream(RemedyScenario):
    def test_registry_refuses_anonymous(self):
        self.registry = self.serve(Hub())
        node = self.node("[registry]\npublic = false\nfresh_for = '0s'\n" + self.registry.table("docker.io"))
        for name in "a", "b":
            self.assertTrue(self.serves(node, f"docker.io/library/{name}", "1", IMAGES[name]))
            wait_until_stored(node, name, "docker.io/library")
        self.registry.incident = "registry", 401
        self.registry.add("a", "1", IMAGES["next"])
        self.assertTrue(self.serves(node, "docker.io/library/a", "1", IMAGES["a"]))
        text = remedy(node, "registry_refuses_anonymous")

        self.assertRegex(text, r"add a login .* to its \[\[registry.upstream]]")
        login = f'user = "ann"\npassword_file = "{node.write("password", "secret")}"\n'
        grant, content = named(text, r'\[\[access.rule]] that grants the clients "(\w+)"'), named(text, r'" for (\S+);')
        rule = f'[[access.rule]]\ncontent = ["{content}"]\nwho = ["network:127.0.0.0/8"]\ngrant = "{grant}"\n'
        node.write("cluster.toml", (node.folder / "cluster.toml").read_text() + login + rule)
        apply_as_told(node, text)
        self.wait_until_serves(node, "docker.io/library/a", "1", IMAGES["next"])
        wait_until_cleared(node, "registry_refuses_anonymous")


class Certificates(RemedyScenario):
    def install(self, node, days):
        request = f"openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=node -days {days} -keyout key -out crt"
        subprocess.run(request.split(), cwd=node.folder, check=True, capture_output=True)

    def test_tls_certificate_expired_then_tls_certificate_expiring(self):
        node = self.node()
        self.install(node, days=90)
        node.configure(f'[tls]\ncertificate_file = "{node.folder}/crt"\nprivate_key_file = "{node.folder}/key"\n')
        set_clock(node, 100 * DAY)
        node.start()
        for code, days in ("tls_certificate_expired", 105), ("tls_certificate_expiring", 500):
            self.assertIn("install a new one at tls.certificate_file", remedy(node, code))
            self.install(node, days)
            wait_until_cleared(node, code, "changed_files_not_loaded")
            presented = ssl.get_server_certificate(("127.0.0.1", node.port))
            self.assertEqual(presented, (node.folder / "crt").read_text())
