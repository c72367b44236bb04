"""A client node joins, fetches through its site's nodes, and manages without them (docs/client-nodes.md)."""

import io
import json
import random
import shutil
import threading
import time
import zipfile
from concurrent.futures import ThreadPoolExecutor
from urllib.request import urlopen

from checksum_database import NAME, ChecksumDatabase
from client_nodes import (
    OPEN_TO_CLIENTS,
    ClientNodeScenario,
    data_directory,
    enrollment,
    member_in_use,
    problems,
)
from cluster import copy_data
from dates import at_date_of
from full_stores import MIB, mount_disk
from harness import ROOT, freeze, token, token_table, wait_until
from requirements import LATEST, needs_latest, needs_root
from upstreams import Image, ModuleProxy, Registry, digest_of, error, module_zip

RELEASED = ROOT / "Tests/Data/releases/client-enrollment"
PUSHER = token("ci")
HOSTED = token_table("ci") + '[[registry.hosted]]\nname = "site"\npush = ["token:ci"]\n'


def files(node):
    return {str(path.relative_to(node.folder)): path.read_bytes() for path in node.folder.rglob("*") if path.is_file()}


class Tills(ClientNodeScenario):
    """The members and the tills have the same stand-ins for Docker Hub and the public module proxy."""

    def setUp(self):
        self.hub, self.proxy = self.serve(Registry()), self.serve(ModuleProxy())
        self.go = f'[go]\nupstreams = "{self.proxy.url}"\n'
        self.public = self.go + self.hub.table("docker.io")

    def pull(self, till, repository, tag, image, query=""):
        self.assertEqual(self.expect(till.ask("GET", f"/v2/{repository}/manifests/{tag}{query}"), 200).body, image.manifest)
        for digest in image.blobs:
            self.assertEqual(digest_of(self.expect(till.ask("GET", f"/v2/{repository}/blobs/{digest}{query}"), 200).body), digest)

    def publish(self, name):
        """Adds an image to Docker Hub, and returns the arguments of `pull`."""
        image = Image(name)
        self.hub.add(f"library/{name}", "1", image)
        return f"library/{name}", "1", image

    def push(self, member, tag, image):
        self.expect(member.push("site/app", tag, image, PUSHER), 201)

    def upstream_requests(self):
        return self.hub.requests + self.proxy.requests


class Fetching(Tills):
    def test_the_site_decides_and_the_upstream_stands_in_for_it(self):
        corp = self.serve(ModuleProxy())
        private = f'[go]\nupstreams = "{corp.url},{self.proxy.url}"\nprivate = ["corp.example"]\n[[go.upstream]]\nurl = "{corp.url}"\nprivate = true\n'
        corp.hook = lambda request: None if request.path.startswith("/corp.example/") else (404, {}, b"")
        client_token = self.seed_list_site(1, private + self.hub.table("docker.io") + HOSTED + OPEN_TO_CLIENTS)
        member, till = self.members[0], self.till(client_token, more=self.public)

        nginx, first, second = self.publish("nginx"), Image("first"), Image("second")
        self.pull(till, *nginx)
        self.assertIn("nginx", member.command("ls").stdout)
        for image in first, second, first:
            self.push(member, "stable", image)
            self.pull(till, "site/app", "stable", image)
        self.expect(till.ask("GET", "/corp.example/prices/@v/v1.0.0.zip"), 200)
        self.assertEqual(member_in_use(till), member.port)
        self.assertIn("accepts this machine as a client node", till.command("doctor", check=False).stdout)

        member.stop()
        self.pull(till, *self.publish("redis"))
        self.expect(till.ask("GET", "/example.com/public/@v/v1.0.0.zip"), 200)
        self.expect(till.ask("GET", "/example.com/public/@v/v9.0.0.info"), 404)
        self.pull(till, "site/app", "stable", first)
        self.expect(till.ask("GET", "/corp.example/prices/@v/v1.0.0.zip"), 200)
        for path in "/v2/site/other/manifests/1", "/v2/site/app/manifests/2?ns=docker.io", "/corp.example/other/@v/v1.0.0.mod":
            self.expect(till.ask("GET", path), 404, 502, 503)
        self.assertEqual([path for _, path, login in self.upstream_requests() if login or "site/" in path or "corp" in path], [])
        wait_until(lambda: "client_site_unreachable" in problems(till), "the till reports the outage")

        # A tag that needs a login or is gone at the registry may still exist at the site.
        for reply in error(401, "UNAUTHORIZED"), error(404, "MANIFEST_UNKNOWN"):
            self.hub.hook = lambda request, reply=reply: reply
            self.pull(till, *nginx)

        member.start()
        self.push(member, "stable", second)
        wait_until(lambda: not problems(till), "the till has found its site again")
        self.pull(till, "site/app", "stable", second)

    def test_a_denial_is_final_and_an_outage_behind_the_site_is_not(self):
        behind = self.serve(ModuleProxy())
        settings = f'[go]\nupstreams = "{behind.url}"\nexclude = ["example.com/banned"]\n' + self.hub.table("docker.io")
        till = self.till(self.seed_list_site(1, settings), more=self.public)
        member, nginx = self.members[0], self.publish("nginx")
        self.pull(till, *nginx)

        self.expect(till.ask("GET", "/example.com/banned/@v/v1.0.0.mod"), 403)
        self.assertEqual(self.proxy.requests, [])
        behind.hook = lambda request: (500, {}, b"")
        self.expect(till.ask("GET", "/example.com/public/@v/v1.0.0.zip"), 200)

        configuration = member.folder / "cluster.toml"
        member.write(configuration.name, configuration.read_text() + '[[policy]]\naction = "deny"\nregistry = "docker.io"\nreason = "retired"\n')
        member.command("reload")
        self.expect(till.ask("GET", "/v2/library/nginx/manifests/1"), 403)

    def test_checksums_are_those_of_the_site(self):
        database = self.serve(ChecksumDatabase([module_zip("example.com/public")]))
        till = self.till(self.seed_list_site(1, self.go + database.table), more=self.go)
        self.expect(till.ask("GET", f"/sumdb/{NAME}/lookup/example.com/public@v1.0.0"), 200)
        self.expect(till.ask("GET", "/example.com/public/@v/v1.0.0.zip"), 200)
        self.assertNotIn("sum.golang.org", till.command("config", "show").stdout)
        self.assertIn(f"GOSUMDB='{NAME}+", till.command("client-config", "go").stdout)

    def test_build_arguments_say_that_a_container_cannot_reach_loopback(self):
        till = self.till(self.seed_list_site(1, self.go), more=self.go)
        words = ["client-config", "go", "--form", "build-args"]
        self.assertIn("only with --network host", till.command(*words).stderr)
        remote = till.command(*words, "--url", "http://192.0.2.1:4890")
        self.assertIn("--build-arg=GOPROXY=http://192.0.2.1:4890 ", remote.stdout)
        self.assertNotIn("--network host", remote.stderr)


class Joining(Tills):
    def join(self, till, client_token, *options):
        return json.loads(till.command("join", "-", "--no-configure", "--json", *options, stdin=client_token).stdout)

    def refusal(self, node, status, *words, stdin=None):
        result = node.command(*words, stdin=stdin, check=False)
        self.assertEqual(result.returncode, status, result.stderr)
        return result.stderr

    def test_join_is_repeatable_and_leave_undoes_it(self):
        client_token = self.seed_list_site(1, self.public)
        member, till = self.members[0], self.new_till(more=self.public)
        before = files(till)
        self.assertTrue(self.join(till, client_token, "--dry-run")["changed"])
        self.assertEqual(files(till), before)

        till.environment["EDGENODE_NODE_LISTEN"] = "0.0.0.0:0"
        key = self.join(till, client_token)["key"]
        self.assertEqual((data_directory(till) / "client/enrollment.json").stat().st_mode & 0o777, 0o600)
        self.start_till(till)
        self.assertEqual(problems(till), {"client_setting_ignored"})
        self.assertIn('listen = ["127.0.0.1:0"]', till.command("config", "show").stdout)
        till.environment["EDGENODE_NODE_LISTEN"] = "127.0.0.1:0"
        self.assertLessEqual({"changed": False, "key": key, "running": True}.items(), self.join(till, client_token).items())

        self.assertIn("member of a cluster", self.refusal(member, 78, "join", "-", "--no-configure", stdin=client_token))
        invitation = member.command("cluster", "invite").stdout
        self.assertIn("edgenode leave", self.refusal(till, 78, "join", "-", stdin=invitation))

        member.stop()
        self.assertFalse(self.join(till, client_token)["confirmed"])
        self.assertIn("start a node of the site", self.refusal(self.new_till("till-2"), 69, "join", "-", "--no-configure", stdin=client_token))

        till.stop()
        (till.folder / "root").mkdir()
        login = enrollment(till)["profile"]["login"].encode()
        self.assertIn("cluster revoke till-1", till.command("leave", "--root", till.folder / "root").stdout)
        self.assertEqual([name for name, content in files(till).items() if login in content], [])
        # The key is restored from its copy, which must not be the client node's either.
        (data_directory(till) / "node.key").unlink()
        self.assertIn("nothing changed", till.command("leave", "--root", till.folder / "root").stdout)
        till.command("join", "-", stdin=invitation)
        self.assertNotIn(key, till.command("key").stdout)

    def test_a_clone_and_a_removed_node_get_new_keys(self):
        client_token = self.seed_list_site(1, self.public + HOSTED + OPEN_TO_CLIENTS)
        member, till = self.members[0], self.till(client_token, more=self.public)
        key = enrollment(till)["key"]

        clone = self.new_till("till-2")
        shutil.copytree(data_directory(till) / "client", data_directory(clone) / "client")
        self.assertNotEqual(self.join(clone, client_token, "--new-key")["key"], key)
        original = (data_directory(till) / "node.key").read_bytes()
        self.assertNotIn(original, files(clone).values())

        image = Image("private")
        self.push(member, "1", image)
        member.command("cluster", "revoke", key)
        wait_until(lambda: till.ask("GET", "/v2/site/app/tags/list").status != 200, "the member refuses the till")
        self.pull(till, *self.publish("nginx"))
        wait_until(lambda: "client_node_removed" in problems(till), "the till reports its removal")

        self.assertNotEqual(self.join(till, client_token)["key"], key)
        till.port = int(till.log.rsplit("serving url=http://127.0.0.1:", 1)[1].split()[0])
        self.pull(till, "site/app", "1", image)

    def test_an_expired_token_names_the_remedy(self):
        self.seed_list_site()
        client_token = self.members[0].command("cluster", "invite", "--client", "--valid", "1s").stdout
        till = self.new_till()
        words = "join", "-", "--no-configure"
        wait_until(lambda: till.command(*words, "--dry-run", stdin=client_token, check=False).returncode, "the token expires")
        self.assertRegex(self.refusal(till, 77, *words, stdin=client_token), "expired.*cluster invite --client")
        self.assertFalse((data_directory(till) / "client").exists())


@at_date_of("client-enrollment")
class StoredEnrollment(Tills):
    def released_till(self):
        till = self.new_till(more=self.public)
        copy_data(RELEASED / "till", till)
        return till

    def test_the_released_format_opens_and_survives_damage(self):
        till = self.released_till()
        stored = data_directory(till) / "client/enrollment.json"
        original = stored.read_bytes()
        stored.write_bytes(original[:100])
        (data_directory(till) / "node.key").unlink()
        till.start()
        self.assertEqual(stored.read_bytes(), original)
        self.assertIn(enrollment(till)["key"], till.command("key").stdout)
        self.pull(till, *self.publish("nginx"))

        till.stop()
        for name in "enrollment.json", "identity.copy":
            (stored.parent / name).write_text("damaged")
        till.start()
        self.assertEqual(problems(till), {"client_enrollment_corrupt"})
        self.pull(till, *self.publish("redis"))
        self.expect(till.ask("GET", "/corp.example/prices/@v/v1.0.0.mod"), 502, 503)
        self.assertEqual(self.proxy.requests, [])

    @needs_latest
    def test_release_050_refuses_the_directory(self):
        till = self.released_till()
        till.program = LATEST
        for words in ["run"], ["cluster", "init"]:
            result = till.command(*words, check=False, timeout=60)
            self.assertEqual(result.returncode, 78)
            self.assertIn("was written by a later release", result.stderr)


class SeveralMembers(Tills):
    def use_each_member(self, client_token, pull):
        """Stops the member in use twice, and restarts the till before the second time."""
        till = self.till(client_token)
        ports = {member.port: member for member in self.members}
        wait_until(lambda: {f"127.0.0.1:{port}" for port in ports} <= set(enrollment(till)["addresses"]), "the till knows all members")
        # A frozen process is as silent as a machine that is switched off.
        frozen = ports.pop(member_in_use(till))
        freeze(frozen.process)
        pull(till, "first")
        frozen.stop()
        ports.pop(member_in_use(till)).stop()
        till.stop()
        self.start_till(till)
        pull(till, "second")
        self.assertEqual([member_in_use(till)], list(ports))
        return till

    def test_a_seed_list_cluster(self):
        self.use_each_member(self.seed_list_site(3, self.public), lambda till, name: self.pull(till, *self.publish(name)))

    def test_an_enrolled_site(self):
        hq = self.head_office(self.public)

        def pull(till, name):
            self.expect(hq.push("site/app", name, Image(name), hq.ci), 201)
            self.pull(till, f"{hq.host}/site/app", name, Image(name))

        client_token = self.enrolled_site("shop", 3)
        self.use_each_member(client_token, pull)
        till = self.till(client_token, "till-2", self.public)
        records = data_directory(next(member for member in self.members if member.port == member_in_use(till))) / "fleet/clients.json"
        wait_until(lambda: records.exists() and "linux/" in records.read_text(), "the member has recorded the till's platform")
        hq.stop()
        self.expect(till.ask("GET", "/example.com/public/@v/v1.0.0.zip"), 200)
        # The client then asks the registry itself, with its own login.
        self.publish("nginx")
        self.expect(till.ask("GET", "/v2/library/nginx/manifests/1?ns=docker.io"), 404)

    @needs_latest
    def test_a_member_of_release_050_is_passed_over(self):
        client_token = self.seed_list_site(2, self.public)
        till = self.till(client_token)
        old, new = sorted(self.members, key=lambda member: member.port != member_in_use(till))
        old.stop()
        old.program = LATEST
        old.start()
        self.pull(till, *self.publish("nginx"))
        self.assertEqual(member_in_use(till), new.port)
        self.till(client_token, "till-2")

        new.stop()
        result = self.new_till("till-3").command("join", "-", "--no-configure", stdin=client_token, check=False)
        self.assertEqual(result.returncode, 69)
        self.assertIn("upgrade the site's nodes if they run an earlier release", result.stderr)


class Outages(Tills):
    def test_a_download_resumes_at_another_member(self):
        till = self.till(self.seed_list_site(2, self.public))
        wait_until(lambda: len(enrollment(till)["addresses"]) == 2, "the till knows both members")
        image = Image("large", random.Random(1).randbytes(24 * MIB))
        self.hub.add("library/large", "1", image)
        for member in self.members:
            self.pull(member, "library/large", "1", image)
        # The till reads a layer that it cannot store no faster than its client does.
        till.stop()
        till.environment["EDGENODE_STORE_RESERVED_FREE"] = "1000 TiB"
        self.start_till(till)
        with urlopen(f"{till.url}/v2/library/large/blobs/{image.layer_digest}") as response:
            start = response.read(MIB)
            frozen = member_in_use(till)
            freeze(next(member for member in self.members if member.port == frozen).process)
            self.assertEqual(digest_of(start + response.read()), image.layer_digest)
        self.assertNotEqual(member_in_use(till), frozen)

    def test_cached_images_do_not_wait_for_a_silent_registry(self):
        till = self.till(self.seed_list_site(1, self.public), more=self.public + '[upstream]\nfirst_byte_timeout = "1h"\n')
        images = [self.publish(name) for name in ("nginx", "redis", "alpine")]
        for image in images:
            self.pull(till, *image)
        self.members[0].stop()
        released = threading.Event()
        self.addCleanup(released.set)
        self.hub.hook = lambda request: released.wait() and None
        for image in images:
            start = time.monotonic()
            self.pull(till, *image)
            print(f"the pull took {time.monotonic() - start:.2f} s")
            self.assertLess(time.monotonic() - start, 5)

    def test_public_modules_outside_the_scope_come_from_the_upstream(self):
        # All modules that the head office gets with a login are private there.
        closed = self.serve(ModuleProxy())
        secret = self.node().write("token", "secret")
        self.head_office(f'[go]\nupstreams = "{closed.url}"\n[[go.upstream]]\nurl = "{closed.url}"\ntoken_file = "{secret}"\n')
        closed.hook = lambda request: None if request.headers["Authorization"] else (401, {}, b"")
        till = self.till(self.enrolled_site("shop", 1, "--scope", "rollouts", more="[go]\n"), more=self.go)
        self.assertIn(b"outside the scope", self.members[0].ask("GET", "/example.com/public/@v/v1.0.0.mod").body)
        for file in "list", "v1.0.0.mod", "v1.0.0.zip":
            self.expect(till.ask("GET", f"/example.com/public/@v/{file}"), 200)


class Resources(Tills):
    def test_content_larger_than_the_store_passes_in_little_memory(self):
        content = random.Random(1).randbytes(100 * MIB)
        archive = io.BytesIO()
        with zipfile.ZipFile(archive, "w") as module:
            module.writestr("example.com/large@v1.0.0/go.mod", "module example.com/large\n")
            module.writestr("example.com/large@v1.0.0/data", content)
        large = archive.getvalue()
        self.proxy.hook = lambda request: (200, {}, large) if request.path.endswith(".zip") else None
        images = [Image(f"large-{number}", content[number:][: size * MIB]) for number, size in enumerate((100, 80, 40, 30))]
        for number, image in enumerate(images):
            self.hub.add("library/large", str(number), image)
        till = self.till(self.seed_list_site(1, self.public), more='[store]\ncapacity = "64 MiB"\n')
        idle = till.peak_memory

        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda number: self.pull(till, "library/large", str(number), images[number]), range(len(images))))
        # The two smaller layers fit one at a time. If they overlap, the node reports that until it next probes its store.
        wait_until(lambda: not problems(till), "the till caches again")
        self.pull(till, "library/large", "0", images[0])
        self.assertEqual(digest_of(self.expect(till.ask("GET", "/example.com/large/@v/v1.0.0.zip"), 200).body), digest_of(large))
        self.pull(till, *self.publish("nginx"))
        print(f"peak memory: {idle} MiB after the start, {till.peak_memory} MiB after the pulls")
        self.assertLess(till.peak_memory, 128e6 / MIB)
        self.assertEqual(problems(till), set())
        self.assertLessEqual(sum(path.stat().st_blocks * 512 for path in data_directory(till).rglob("*")), 72 * MIB)

    @needs_root
    def test_a_full_disk_stops_neither_pulls_nor_a_change_of_members(self):
        client_token = self.seed_list_site(2, self.public)
        till = self.new_till()
        disk = mount_disk(self, till, 32 * MIB)
        till.command("join", "-", "--no-configure", stdin=client_token)
        self.start_till(till)
        with self.assertRaises(OSError), open(disk / "ballast", "wb", buffering=0) as ballast:
            while True:
                ballast.write(bytes(4096))
        next(member for member in self.members if member.port == member_in_use(till)).stop()
        self.pull(till, *self.publish("nginx"))
        self.expect(till.ask("GET", "/example.com/public/@v/v1.0.0.zip"), 200)
        till.stop()
        till.start()
        self.pull(till, *self.publish("redis"))
