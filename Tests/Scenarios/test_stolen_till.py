"""Everything on a client node's disk gives no more than that client's own access (SECURITY.md)."""

import base64
import json
import re

from client_nodes import data_directory, enrollment
from client_protocol import (
    NODE_REPORT,
    SELF,
    SimulatedTill,
    Token,
    base64url,
    unbase64url,
)
from cluster import status
from harness import wait_until
from ports import free_port
from rollouts import fleet, key_of, progress
from test_client_authority import AuthorityScenario
from test_site_join import enrollment as site_enrollment
from upstreams import Image, Registry

RELEASE, OTHER, FORGED = Image("release"), Image("of another site"), Image("forged")
LOGIN_PREFIX = "edgenode_client_v2_"
OPERATOR_ROUTES = [
    ("GET", "/api/v1/sites"), ("POST", "/api/v1/sites"), ("GET", "/api/v1/sites/settings?all=true"), ("POST", "/api/v1/sites/diagnostics"),
    ("POST", "/api/v1/rollouts/till"), ("DELETE", "/api/v1/rollouts/till"), ("GET", "/api/v1/pins"), ("GET", "/api/v1/peers"),
    ("DELETE", "/api/v1/contents?name=site/till:1&confirm=true"), ("DELETE", "/api/v1/alarms?until=2000"), ("GET", "/api/v1/sites/self"),
]


def encodings(secret):
    return [secret, secret.hex().encode(), base64url(secret).encode(), base64.b64encode(secret).rstrip(b"=")]


def private_keys(node):
    """The first full line of each PEM key, and the seed of each node key."""
    texts = [path.read_bytes() for path in data_directory(node).rglob("*") if path.suffix in (".key", ".pem") and path.is_file()]
    found = [key for text in texts for key in re.findall(rb"PRIVATE KEY-----\n.*\n(.{40})", text)]
    seeds = [bytes.fromhex(text.split()[1].decode()) for text in texts if text.startswith(b"edgenode-key-v1")]
    return found + [encoded for seed in seeds for encoded in encodings(seed)]


class StolenTill(AuthorityScenario):
    def steal(self, till, secrets):
        """Checks that the disk has none of the secrets, and returns a till with the key and the login from it."""
        till.stop()
        disk = b"\n".join(path.read_bytes() for path in till.folder.rglob("*") if path.is_file())
        profile = enrollment(till)["profile"]
        self.assertIn(profile["login"].encode(), disk)
        self.assertEqual([secret for secret in secrets if secret in disk], [])
        seed = bytes.fromhex((data_directory(till) / "node.key").read_text().split()[1])
        thief = SimulatedTill(till.name, seed, profile)
        self.assertEqual(thief.key, key_of(till))
        return thief

    def check_no_handshake(self, till, member):
        """An ordinary node has the till's key, and the last 32 bytes of its only other secret as the cluster's secret."""
        node = self.node()
        data_directory(node).mkdir(parents=True, mode=0o700)
        node.write(".local/share/edgenode/node.key", (data_directory(till) / "node.key").read_text())
        login = unbase64url(enrollment(till)["signedLogin"].removeprefix(LOGIN_PREFIX))
        secret = node.write("secret", base64url(login[-32:]))
        node.configure(
            f'[cluster]\nlisten = "127.0.0.1:{free_port()}"\nsecret_file = "{secret}"\n[[cluster.member]]\nkey = "{key_of(till)}"\n'
            f'[[cluster.member]]\nkey = "{key_of(member)}"\naddress = "{member.environment["EDGENODE_CLUSTER_LISTEN"]}"\n'
        )
        node.start()
        wait_until(lambda: "failed to contact seed" in node.log, "the member has ended the handshake")
        self.assertFalse(status(node).get("peers"))
        self.assertFalse(status(member).get("peers"))

    def check_no_changes(self, thief, member, repository):
        manifest = f"/v2/{repository}/manifests/1"
        changes = [
            ("POST", f"/v2/{repository}/blobs/uploads/?digest={FORGED.layer_digest}", FORGED.layer),
            ("PUT", manifest, FORGED.manifest),
            ("DELETE", manifest, None),
            *((method, path, b"{}" if method == "POST" else None) for method, path in OPERATOR_ROUTES),
        ]
        for method, path, body in changes:
            with self.subTest(method=method, path=path):
                self.expect(thief.ask(member, method, path, body, {"Content-Type": FORGED.type}), 401, 403, 405)
        self.assertEqual(self.expect(member.ask("GET", manifest), 200).body, RELEASE.manifest)

    def check_speaks_only_for_itself(self, thief, token, member):
        site = thief.profile["site"]
        self.expect(thief.report(member), 200)
        neighbor = self.joined(token, member, "till-2")
        self.expect(thief.ask(member, "GET", neighbor.report_path(site)), 403)
        self.expect(thief.ask(member, "GET", thief.report_path(site, NODE_REPORT)), 403, 422)
        session = {"Authorization": "Bearer " + json.loads(thief.ask(member, "GET", "/v2/token?service=edgenode").body)["token"]}
        self.expect(thief.ask(member, "GET", thief.report_path(site, NODE_REPORT), headers=session), 403, 422)
        renamed = thief.profile["signedLogin"].removeprefix(LOGIN_PREFIX)
        forged = f"Bearer {LOGIN_PREFIX}" + base64url(neighbor.public.raw + unbase64url(renamed)[32:])
        self.expect(thief.ask(member, "GET", SELF, headers={"Authorization": forged}), 401)

    def test_at_an_enrolled_site(self):
        hq = self.head_office()
        guests = '[[access.rule]]\ncontent = ["*"]\nwho = ["network:127.9.0.0/16"]\ngrant = "public"\n'
        token = Token(self.enrolled_site("shop", 1, "--scope", "rollouts", more=guests))
        [member] = self.members
        self.add_site("depot")
        for name, image, site in ("till", RELEASE, "shop"), ("scanner", OTHER, "depot"):
            self.expect(hq.push(f"site/{name}", "1", image, hq.ci), 201)
            hq.command("rollout", "create", name, "--from", f"site/{name}:1", "--to", site)
        wait_until(lambda: progress(hq, "shop").get("state") == "complete", "the shop has the release")
        till = self.till(token.text)
        self.assertEqual(self.expect(till.ask("GET", "/v2/site/till/manifests/1"), 200).body, RELEASE.manifest)

        own = site_enrollment(member)
        secrets = encodings(unbase64url(own["profile"]["secret"])) + encodings(unbase64url((data_directory(member) / "site/cluster.secret").read_text()))
        secrets += [text.encode() for text in (own["login"], own["profile"]["additions"]["receipt"][:60], token.grant, token.text, hq.ci_token)]
        thief = self.steal(till, secrets + private_keys(member) + private_keys(hq))

        self.check_no_handshake(till, member)
        self.check_no_changes(thief, member, "site/till")
        self.check_speaks_only_for_itself(thief, token, member)
        for path in "/api/v1/sites/self", "/v2/site/till/manifests/1", "/api/v1/fleet/sync?rollout=till", thief.report_path("shop", NODE_REPORT):
            self.expect(hq.ask("GET", path, thief.login), 401)
        self.assertEqual([node["name"] for site in fleet(hq)["sites"] for node in site["nodes"]], ["shop-1"])

        # At each address, it reads what a client without a login reads there.
        paths = ["/v2/site/till/manifests/1", f"/v2/site/till/blobs/{RELEASE.layer_digest}", "/v2/site/scanner/manifests/1"]
        paths += [f"/v2/site/till/blobs/{OTHER.layer_digest}"]
        for source, readable in ("127.0.0.1", paths[:2]), ("127.9.0.1", []):
            self.assertEqual([path for path in paths if thief.ask(member, "GET", path, source=source).status == 200], readable)
            self.assertEqual([path for path in paths if member.ask("GET", path, source=source).status == 200], readable)

        # It learns nothing of another site's rollout, nor of content that it may not pull.
        def release(name, source="127.0.0.1"):
            return self.expect(thief.ask(member, "GET", f"/api/v1/fleet/sync?rollout={name}", source=source), 200).body

        self.assertIn(RELEASE.digest.encode(), release("till"))
        self.assertEqual(release("scanner"), release("absent"))
        self.assertNotIn(RELEASE.digest.encode(), release("till", "127.9.0.1"))

        self.site("remove", "shop", "--node", thief.key, "--client")
        wait_until(lambda: thief.refresh(member).status == 410, "the till is removed")
        self.expect(thief.ask(member, "GET", paths[0]), 401)
        self.expect(thief.report(member), 401)

    def test_in_a_cluster_whose_clients_may_push(self):
        source = self.serve(Registry())
        rule = '[[access.rule]]\ncontent = ["*"]\nwho = ["network:127.0.0.0/8"]\ngrant = "delete"\n'
        token = Token(self.seed_list_site(1, source.table("registry.test") + '[[registry.hosted]]\nname = "site"\n' + rule))
        [member] = self.members
        self.expect(member.push("site/till", "1", RELEASE), 201)
        till = self.till(token.text)
        self.expect(till.ask("GET", "/v2/site/till/manifests/1"), 200)

        secrets = encodings(unbase64url((data_directory(member) / "cluster/secret").read_text().strip()))
        thief = self.steal(till, secrets + private_keys(member) + [token.grant.encode(), token.text.encode()])
        self.check_no_handshake(till, member)
        self.check_no_changes(thief, member, "site/till")
        self.check_speaks_only_for_itself(thief, token, member)
        self.assertNotIn(thief.key, json.dumps([site["nodes"] for site in fleet(member)["sites"]]))
        member.command("cluster", "revoke", "till-1")
        wait_until(lambda: thief.refresh(member).status == 410, "the till is removed")
        self.expect(thief.ask(member, "GET", "/v2/site/till/manifests/1"), 401)
