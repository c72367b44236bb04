"""The mirror of the Go vulnerability database, `edgenode scan` and `deny_vulnerable` (docs/policy.md)."""

import gzip
import http.client
import io
import json
import os
import tarfile
import time
import zipfile
from concurrent.futures import ThreadPoolExecutor

from dates import at_date_of
from harness import ROOT, token, token_table, wait_until
from requirements import LEGACY
from upstreams import Server, module_zip
from vulnerability_data import (
    FLAW,
    LIB,
    VersionProxy,
    VulnerabilityScenario,
    advisory,
    check,
    database,
    timestamp,
    zipped,
)

RELEASED = ROOT / "Tests/Data/releases/vulnerabilities"
ENABLED = "[vulndb]\nenabled = true\n"
BUNDLES_ONLY = ENABLED + 'refresh = "0s"\n'
DENY = "[[policy]]\ndeny_vulnerable = true\n"
SECOND = advisory(2, LIB, "1.1.0")


class Mirror(VulnerabilityScenario):
    def test_it_is_off_by_default(self):
        node = self.node("")
        self.assertIn(b"vulndb.enabled", self.expect(node.ask("GET", "/vulndb/index/db.json"), 404).body)

    def test_every_file_is_served_plain_and_compressed(self):
        source = self.source(FLAW, advisory(2, LIB, "0", details="x" * 200_000))
        node = self.wait_for(self.node(source.table), source)
        for name in source.files.keys() - {"vulndb.zip"}:
            self.assertEqual(node.ask("GET", f"/vulndb/{name}").body, source.files[name])
            *counts, last = node.ask("GET", f"/api/v1/fetch/vulndb/{name}").body.split()
            self.assertEqual((sum(map(int, counts)), last), (len(source.files[name]), b"end"))
            packed = node.ask("GET", f"/vulndb/{name}.gz")
            self.assertEqual(gzip.decompress(packed.body), source.files[name])
            self.assertNotIn("Content-Encoding", packed.headers)
        self.expect(node.ask("GET", "/vulndb/ID/GO-2020-0009.json.gz"), 404)
        self.expect(node.ask("PUT", "/vulndb/vulndb.zip", body=b"x"), 405)
        wait_until(lambda: source.count("index/db.json") > 2, "the node checks for updates")
        self.assertEqual(source.count("vulndb.zip"), 1)
        self.assertIn("vulnerability database\n  vulndb/go\n", node.command("pins", "--owners").stdout)
        self.reload(node, "[vulndb]\nenabled = false\n")
        wait_until(lambda: node.ask("GET", "/vulndb/index/db.json").status == 404, "the mirror is off")
        self.assertNotIn("vulndb", node.command("pins").stdout)

    def test_readers_see_only_complete_databases(self):
        source = self.source(FLAW, days_old=9)
        node = self.wait_for(self.node(source.table), source)

        def read():
            counts, deadline = set(), time.monotonic() + 60
            while 31 not in counts and time.monotonic() < deadline:
                (module,) = json.loads(self.expect(node.ask("GET", "/vulndb/index/modules.json"), 200).body)
                self.expect(node.ask("GET", f"/vulndb/ID/{module['vulns'][-1]['id']}.json"), 200)
                self.assertIsNone(zipfile.ZipFile(io.BytesIO(node.ask("GET", "/vulndb/vulndb.zip").body)).testzip())
                counts.add(len(module["vulns"]))
            return counts

        with ThreadPoolExecutor() as pool:
            reader = pool.submit(read)
            for step in 1, 2, 3:
                source.publish(database(*(advisory(number, LIB, "0") for number in range(1, 10 * step + 2)), days_old=9 - step))
                self.wait_for(node, source)
            self.assertLessEqual(reader.result(), {1, 11, 21, 31})
            self.assertIn(31, reader.result())

    def test_a_small_zip_cannot_take_much_memory(self):
        def affected(events):
            return [{"package": {"name": LIB}, "ranges": [{"type": "SEMVER", "events": [{}] * events}]}]

        for count, events, reason in (1, 200_000, "too many JSON values"), (60, 20_000, "MiB of memory"):
            source = self.source(*(advisory(number, LIB, affected=affected(events)) for number in range(count)))
            node = self.node(source.table)
            wait_until(lambda node=node: "failed to update the vulnerability database" in node.log, "the database is refused")
            node.wait_for_log(reason)
            self.assertLess(node.peak_memory, 300)
            node.stop()

    def test_slow_readers_share_a_large_file(self):
        source = self.source(FLAW)
        source.publish({**database(FLAW), "large.json": b" " * (8 << 20)})
        node = self.wait_for(self.node(source.table), source)
        before = node.peak_memory
        for _ in range(30):
            connection = http.client.HTTPConnection("127.0.0.1", node.port, timeout=60)
            self.addCleanup(connection.close)
            connection.request("GET", "/vulndb/large.json")
            self.assertEqual(connection.getresponse().status, 200)
        self.assertLess(node.peak_memory - before, 80)

    def test_a_bad_database_is_refused_and_the_old_one_stays(self):
        source = self.source(FLAW, days_old=40)
        node = self.wait_for(self.node(source.table), source)
        good, new = source.files, database(FLAW, SECOND, days_old=1)
        stored, entry = zipped(new, zipfile.ZIP_STORED), "ID/GO-2020-0002.json"
        cases = {
            "truncated": (zipped(new)[:-40], "zip"),
            "an error page": (b"<html>Log in to the guest network</html>", "zip"),
            "a corrupt entry": (stored.replace(b"Flaw 2", b"Flaw 3"), "corrupt"),
            "a corrupt file outside the index": (zipped({**new, "other.json": b"12345"}, zipfile.ZIP_STORED).replace(b"12345", b"54321"), "corrupt"),
            "a missing entry": (zipped({name: new[name] for name in new.keys() - {entry}}), "lacks.*GO-2020-0002"),
            "malformed JSON": (zipped({**new, entry: b"{"}), "malformed"),
            "deep JSON": (zipped({**new, entry: b"[" * 40_000}), "malformed"),
            "another entry": (zipped({**new, entry: new["ID/GO-2020-0001.json"]}), "another ID"),
            "empty": (zipped(database(days_old=1)), "no entries"),
            "a bomb": (zipped({**new, entry: b" " * (40 << 20)}), "large|more than|exceed"),
            "older than its index": (zipped(database(SECOND, days_old=50)), "older than"),
        }
        for name, (archive, reason) in cases.items():
            with self.subTest(name):
                source.publish(new, archive)
                wait_until(lambda: "update failed" in check(node)["summary"], "the update fails", 20)
                self.assertRegex(check(node)["problem"].partition("update failed")[2], reason)
                self.assertEqual(node.ask("GET", "/vulndb/vulndb.zip").body, good["vulndb.zip"])
            source.files = good
            wait_until(lambda: "update failed" not in check(node)["summary"], "the failure is cleared", 20)
        source.publish(database(SECOND, days_old=50))
        asked = source.count("index/db.json")
        wait_until(lambda: source.count("index/db.json") > asked + 1, "the node sees the older database")
        source.down = True
        self.restart(node)
        self.assertEqual(node.ask("GET", "/vulndb/vulndb.zip").body, good["vulndb.zip"])

    def test_the_status_shows_the_age(self):
        source = self.source(FLAW, days_old=40.5)
        node = self.wait_for(self.node(source.table), source)
        self.assertEqual(check(node)["summary"], "1 entries, 40 days old")
        self.assertIn("exceeds vulndb.max_age", node.command("status", check=False).stdout)
        self.assertIn(b"Serving, with problems", node.ask("GET", "/").body)
        source.publish(database(FLAW, days_old=-400))
        self.assertIn("in the future", check(self.wait_for(node, source))["problem"])
        source.publish(database(FLAW, SECOND, days_old=2.5))
        self.assertEqual(check(self.wait_for(node, source)), {"name": "vulndb", "summary": "2 entries, 2 days old"})
        self.assertIn("2 entries, 2 days old", node.command("status").stdout)
        self.assertIn(b"2 entries, 2 days old", node.ask("GET", "/").body)


class Distribution(VulnerabilityScenario):
    def test_through_a_parent_that_gets_it_late(self):
        source = self.source(FLAW)
        source.down = True
        office = self.node(source.table)
        shop = self.node(f'[upstream]\nparent = "{office.url}"\n{ENABLED}')
        wait_until(lambda: "update failed" in check(shop)["problem"], "the first attempt fails")
        source.down = False
        self.assertNotIn("problem", check(self.wait_for(shop, source)))

    def test_through_a_parent_in_the_cluster_and_from_a_peer(self):
        source = self.source(FLAW)
        office, shop, peer = self.cluster(3, "")
        office.configure(f"{office.base}parent = true\n{source.table}")
        self.restart(office)
        self.wait_for(office, source)
        shop.configure(f'{shop.base}[upstream]\nparent = "cluster"\n{ENABLED}')
        self.restart(shop)
        self.wait_for(shop, source)
        office.stop()
        self.reload(peer, f'{peer.base}{ENABLED}url = "{shop.url}/vulndb"\n')
        self.wait_for(peer, source)
        self.assertEqual(source.count("vulndb.zip"), 1)

    def test_a_parent_without_the_route(self):
        if LEGACY:
            office = self.node()
            office.program = LEGACY
            office.configure("")
            office.start()
        else:
            office = self.serve(Server())
            office.hook = lambda request: (404, {}, b"not found")
        shop = self.node(f'[upstream]\nparent = "{office.url}"\n{ENABLED}')
        wait_until(lambda: "update failed" in check(shop)["problem"], "the attempt fails")
        self.assertRegex(check(shop)["problem"], "404.*upgrade")
        self.expect(shop.ask("GET", "/vulndb/index/db.json"), 404)

    def test_in_bundles(self):
        source = self.source(FLAW, days_old=5)
        office, ship = self.wait_for(self.node(source.table), source), self.node(BUNDLES_ONLY)
        old, new = office.folder / "old.bundle", office.folder / "new.bundle"
        self.assertIn("no vulnerability database", ship.command("export", "--vulndb", "-o", old, check=False).stderr)
        office.command("export", "--vulndb", "-o", old)
        self.assertNotEqual(ship.command("import", old, check=False).returncode, 0)
        self.expect(ship.ask("GET", "/vulndb/index/db.json"), 404)
        trust = "--trust", office.command("key").stdout.strip()
        ship.command("import", *trust, old)
        self.assertEqual(ship.ask("GET", "/vulndb/vulndb.zip").body, source.files["vulndb.zip"])
        source.publish(database(FLAW, SECOND, days_old=1))
        self.wait_for(office, source).command("export", "--vulndb", "-o", new)
        # The newer database wins in any order, also if the node is stopped.
        ship.stop()
        ship.command("import", *trust, new)
        ship.command("import", *trust, old)
        ship.start()
        self.assertEqual(ship.ask("GET", "/vulndb/vulndb.zip").body, source.files["vulndb.zip"])
        self.restart(ship)
        self.assertEqual(ship.ask("GET", "/vulndb/vulndb.zip").body, source.files["vulndb.zip"])

    def test_it_survives_eviction(self):
        source, proxy = self.source(FLAW), self.serve(Server())
        proxy.hook = lambda request: (200, {}, zipped({f"{request.path[1:].partition('/@')[0]}@v1.0.0/data": os.urandom(8 << 20)}, zipfile.ZIP_STORED))
        node = self.wait_for(self.node(f'[go]\nupstreams = "{proxy.url}"\n[store]\ncapacity = "64MiB"\n{source.table}'), source)
        source.down = True
        for number in range(12):
            self.get(node, "v1.0.0.zip", module=f"example.com/m{number}")
        wait_until(lambda: json.loads(node.ask("GET", "/api/v1/scan").body)["scanned"] < 9, "modules are evicted")
        self.restart(node)
        self.assertEqual(node.ask("GET", "/vulndb/vulndb.zip").body, source.files["vulndb.zip"])


@at_date_of("vulnerabilities")
class Released(VulnerabilityScenario):
    def test_a_bundle_with_a_database_is_imported(self):
        node = self.node(BUNDLES_ONLY + DENY)
        node.command("import", "--trust", (RELEASED / "site.bundle").read_bytes().split()[4].decode(), RELEASED / "site.bundle")
        self.assertIn("GO-2020-0001", self.get(node, "v1.0.0.zip", 403))
        self.get(node, "v1.1.0.zip")

    def test_a_data_directory_with_a_database_and_ages_opens(self):
        node = self.node()
        with tarfile.open(RELEASED / "data.tar.gz") as archive:
            archive.extractall(node.folder / "data")
        proxy = self.serve(VersionProxy("v1.0.0", "v1.1.0", "v1.2.0"))
        node.environment["EDGENODE_NODE_DATA_DIR"] = str(node.folder / "data")
        node.configure(f'{proxy.table}{BUNDLES_ONLY}{DENY}minimum_age = "1d"\n')
        node.start()
        self.assertEqual(self.get(node, "list").split(), ["v1.0.0", "v1.1.0"])
        self.assertIn("GO-2020-0001", self.get(node, "v1.0.0.zip", 403))
        self.get(node, "v1.1.0.zip")


class Scan(VulnerabilityScenario):
    def scan(self, node, login=None):
        return json.loads(self.expect(node.ask("GET", "/api/v1/scan", login), 200).body)

    def wait_for_zips(self, node, count, login=None):
        """A download reaches the store shortly after it reaches the client."""
        wait_until(lambda: self.scan(node, login)["scanned"] == count, "the zips are stored", 20)

    def test_vulnerable_and_outdated_modules_are_listed_offline(self):
        source = self.source({**FLAW, "summary": "<script>\x1b[2J"})
        proxy = self.serve(VersionProxy("v1.0.0", "v1.1.0", "v1.2.0", "v1.3.0-rc.1", "v2.0.0+incompatible"))
        node = self.wait_for(self.node(proxy.table + source.table), source)
        self.get(node, "v1.0.0.mod")
        self.assertIn("cached versions: 0", node.command("scan").stdout)
        for file in "list", "v1.0.0.zip", "v1.1.0.zip":
            self.get(node, file)
        self.get(node, "v1.2.0.zip", module="example.com/current")
        self.wait_for_zips(node, 3)
        proxy.down = source.down = True
        flaw = {"id": "GO-2020-0001", "summary": "<script>\x1b[2J", "fixed": "v1.1.0"}
        expected = [
            {"path": LIB, "version": "v1.0.0", "latest": "v1.2.0", "vulnerabilities": [flaw]},
            {"path": LIB, "version": "v1.1.0", "latest": "v1.2.0", "vulnerabilities": []},
        ]
        self.assertEqual((self.scan(node)["scanned"], self.scan(node)["modules"]), (3, expected))
        printed = json.loads(node.command("scan", "--json", check=False).stdout)
        self.assertEqual((printed["modules"], printed["database_modified"]), (expected, self.scan(node)["database_modified"]))
        result = node.command("scan", check=False)
        self.assertEqual(result.returncode, 1)
        self.assertRegex(result.stdout, rf"{LIB} +v1.0.0 +v1.2.0 +GO-2020-0001 +v1.1.0")
        self.assertNotIn("\x1b", result.stdout)
        for path in "/scan", "/scan?sort=scan.1r":
            page = self.expect(node.ask("GET", path), 200).body.decode()
            self.assertIn("GO-2020-0001", page)
            self.assertIn("&lt;script&gt;", page)
            self.assertNotIn("<script>", page)

    def test_version_ranges(self):
        unordered = advisory(3, LIB, "1.0.0", "1.1.0", "1.9.0", "1.10.0")
        unordered["affected"][0]["ranges"][0]["events"].reverse()
        source = self.source(
            advisory(1, LIB, "0", "0.0.0-20200101000001-bbbbbbbbbbbb"),
            advisory(2, LIB, "1.1.0-rc.1", "1.1.0"),
            unordered,
            advisory(4, LIB, "0", withdrawn="2021-01-01T00:00:00Z"),
            advisory(5, LIB, "1.10.0", "2.0.0+incompatible"),
            advisory(6, "example.com/Upper", "0", "not a version"),
            advisory(7, "example.com/Upper"),
        )
        expected = {
            "v0.0.0-20200101000000-aaaaaaaaaaaa": {1: "v0.0.0-20200101000001-bbbbbbbbbbbb"},
            "v0.9.0": {},
            "v1.0.0": {3: "v1.1.0"},
            "v1.1.0-rc.1": {2: "v1.1.0", 3: "v1.1.0"},
            "v1.1.0": {},
            "v1.9.0": {3: "v1.10.0"},
            "v1.10.0": {5: "v2.0.0+incompatible"},
            "v2.0.0+incompatible": {},
        }
        node = self.wait_for(self.node(self.serve(VersionProxy(*expected)).table + source.table), source)
        for version in expected:
            self.get(node, f"{version}.zip")
        self.get(node, "v1.0.0.zip", module="example.com/!upper")
        self.wait_for_zips(node, len(expected) + 1)
        found = {
            (module["path"], module["version"]): {int(flaw["id"][-4:]): flaw.get("fixed") for flaw in module["vulnerabilities"]}
            for module in self.scan(node)["modules"]
        }
        self.assertEqual({version: found.get((LIB, version), {}) for version in expected}, expected)
        self.assertEqual(found["example.com/Upper", "v1.0.0"], {6: None, 7: None})

    def test_without_a_database_nothing_is_shown_as_clean(self):
        node = self.node(self.serve(VersionProxy("v1.0.0", "v1.1.0")).table)
        self.get(node, "list")
        self.get(node, "v1.0.0.zip")
        self.wait_for_zips(node, 1)
        self.assertEqual(self.scan(node), {"scanned": 1, "modules": [{"path": LIB, "version": "v1.0.0", "latest": "v1.1.0"}]})
        result = node.command("scan", check=False)
        self.assertEqual(result.returncode, 69)
        self.assertRegex(result.stdout, r"v1.0.0 +v1.1.0 +unknown")
        self.assertIn(b"vulnerable: unknown", node.ask("GET", "/scan").body)

    def test_private_modules_are_shown_only_to_their_readers(self):
        secret, hosted = "corp.example/secret", "corp.example/hosted"
        source, proxy = self.source(FLAW, advisory(2, secret, "0"), advisory(3, hosted, "0")), self.serve(VersionProxy("v1.0.0"))
        text = (
            f'{proxy.table}private = ["{secret}"]\n{source.table}{token_table("team")}{token_table("guest")}'
            f'[[go.hosted]]\nmodules = ["{hosted}"]\npush = ["token:team"]\n'
            f'[[access.rule]]\ncontent = "go/{secret}"\nwho = "token:team"\ngrant = "private"\n'
        )
        node = self.wait_for(self.node(text), source)
        self.get(node, "v1.0.0.zip")
        self.get(node, "v1.0.0.zip", module=secret, login=token("team"))
        self.expect(node.ask("PUT", f"/{hosted}/@v/v1.0.0.zip", token("team"), module_zip(hosted)), 201)
        self.wait_for_zips(node, 3, token("team"))
        self.assertEqual([module["path"] for module in self.scan(node, token("team"))["modules"]], [hosted, secret, LIB])
        for login in None, token("guest"):
            self.assertEqual(self.scan(node, login)["scanned"], 1)
            for path in "/scan", "/api/v1/scan":
                body = self.expect(node.ask("GET", path, login), 200).body
                self.assertIn(b"GO-2020-0001", body)
                self.assertNotIn(b"corp.example", body)
        self.reload(node, text + DENY)
        self.assertIn("GO-2020-0002", self.get(node, "v1.0.0.zip", 403, secret, token("team")))
        self.assertNotIn(b"GO-2020", self.expect(node.ask("GET", f"/{secret}/@v/v1.0.0.zip"), 401, 403).body)


class Denial(VulnerabilityScenario):
    def start(self, policy, *advisories):
        self.database, self.proxy = self.source(FLAW, *advisories), self.serve(VersionProxy("v1.0.0", "v1.1.0"))
        self.base = self.proxy.table + self.database.table
        return self.wait_for(self.node(self.base + policy), self.database)

    def test_only_the_zip_is_denied(self):
        node = self.start(DENY)
        self.assertIn("GO-2020-0001 (fixed in v1.1.0)", self.get(node, "v1.0.0.zip", 403))
        self.expect(node.ask("HEAD", f"/{LIB}/@v/v1.0.0.zip"), 403)
        self.expect(node.ask("GET", f"/{LIB}/@v/v1.0.0.zip", headers={"Range": "bytes=0-"}), 403)
        for spelling in "v1%2E0.0.zip", "v1.0.zip", "v1.0.0+x.zip", "v1.0.0.zip?x":
            self.expect(node.ask("GET", f"/{LIB}/@v/{spelling}"), 400, 403, 404)
        self.assertFalse([path for _, path, _ in self.proxy.requests if path.endswith(".zip")])
        for file in "v1.0.0.mod", "v1.0.0.info", "v1.1.0.zip", "@latest":
            self.get(node, file)
        self.assertEqual(self.get(node, "list").split(), ["v1.0.0", "v1.1.0"])

    def test_a_new_advisory_denies_a_cached_zip_on_an_open_connection(self):
        node = self.start(DENY)
        connection = http.client.HTTPConnection("127.0.0.1", node.port, timeout=60)
        self.addCleanup(connection.close)

        def ask():
            connection.request("GET", f"/{LIB}/@v/v1.1.0.zip")
            response = connection.getresponse()
            response.read()
            return response.status

        self.assertEqual({ask() for _ in range(50)}, {200})
        self.database.publish(database(FLAW, SECOND, days_old=1))
        self.wait_for(node, self.database)
        wait_until(lambda: ask() == 403, "the zip is denied", 3)
        self.assertIn("GO-2020-0002 (no fix)", self.get(node, "v1.1.0.zip", 403))

    def test_exceptions_expire(self):
        node = self.start("", advisory(2, LIB, "1.1.0"), advisory(3, LIB, "1.1.0"))
        tomorrow, yesterday = timestamp(-1)[:10], timestamp(1)[:10]
        for name, day, expected in ("GO-2020-0001", tomorrow, 200), ("CVE-2020-0001", tomorrow, 200), ("GO-2020-0001", yesterday, 403):
            self.reload(node, f'{self.base}{DENY}except = {{ {name} = "{day}", GO-2020-0002 = "{tomorrow}" }}\n')
            self.get(node, "v1.0.0.zip", expected)
        self.assertRegex(self.get(node, "v1.1.0.zip", 403), r"vulnerable: GO-2020-0003 \(no fix\)$")

    def test_only_an_earlier_allow_rule_exempts(self):
        allow = f'[[policy]]\nmodule = "{LIB}"\naction = "allow"\n'
        node = self.start(allow + DENY)
        self.get(node, "v1.0.0.zip")
        self.reload(node, self.base + DENY + allow)
        self.get(node, "v1.0.0.zip", 403)

    def test_report_only(self):
        node = self.start(DENY + "report_only = true\n")
        self.get(node, "v1.0.0.zip")
        self.get(node, "v1.0.0.zip")
        self.assertRegex(check(node, "report only")["summary"], "^1 would")
        node.wait_for_log("GO-2020-0001")

    def test_no_database_fails_closed(self):
        base = self.serve(VersionProxy("v1.0.0")).table + BUNDLES_ONLY + DENY
        node = self.node(base)
        self.assertIn("no vulnerability database", self.get(node, "v1.0.0.zip", 403))
        self.get(node, "v1.0.0.mod")
        self.reload(node, base + "allow_without_database = true\n")
        self.get(node, "v1.0.0.zip")

    def test_wrong_settings_are_refused(self):
        node = self.node("")
        cases = [(DENY, "vulndb.enabled"), (f'{BUNDLES_ONLY}{DENY}action = "allow"\n', "two rules")]
        for day in '"2027-02-31"', '"2027-13-01"', '"31.01.2027"', '"2027-1-31"', "true":
            cases.append((f"{BUNDLES_ONLY}{DENY}except = {{ GO-2020-0001 = {day} }}\n", "last day"))
        for text, reason in cases:
            with self.subTest(text):
                node.configure(text)
                self.assertIn(reason, node.command("reload", check=False).stderr)
