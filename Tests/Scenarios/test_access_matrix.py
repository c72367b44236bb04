"""Compares every route and method, for every kind of caller and content, with the model of the documented rules."""

import json
import os
import random
import re
import time
from collections import namedtuple

from access_model import GRANTS, Caller, Rule, Table, rights
from access_routes import (
    ISSUER,
    METHODS,
    NODE_ROWS,
    image_rows,
    module_rows,
    routes_in_sources,
)
from harness import ROOT, Scenario, basic, token, token_table
from identity_provider import Provider, bearer, key, key_set
from provider_profiles import GUIDS
from requirements import IS_SOAK
from upstreams import Image, ModuleProxy, Registry, digest_of, module_zip


def oidc_token(seconds=86400, **claims):
    return key("first").sign({"iss": ISSUER, "aud": "edgenode", "sub": "job", "exp": int(time.time()) + seconds, **claims})


NETWORK, GROUP, CLAIM = "network:127.1.0.0/16", "group:corp/staff", "claim:corp/project=till"
CALLERS = [
    Caller("anonymous", None),
    Caller("unknown", basic("made", "up")),
    Caller("revoked", token("revoked")),
    Caller("account", basic("account", "secret"), has_account=True),
    Caller("expired", bearer(oidc_token(-600, groups=["staff"]))),
    Caller("network", None, labels=[NETWORK]),
    Caller("workload", basic("any", oidc_token(project="till")), "oidc:corp", labels=[CLAIM], unknown=[GROUP]),
    Caller("person", bearer(oidc_token(aud="cli", groups=["staff"])), "oidc:corp", "operator", labels=[GROUP]),
    Caller("user", basic("user", "secret"), "user:user", "viewer"),
    Caller("operator", token("operator"), "token:operator", "operator"),
    Caller("pusher", token("pusher"), "token:pusher", "viewer"),
    Caller("admin", token("admin"), "token:admin", "admin"),
]
ADMIN = CALLERS[-1]
PROXY = "127.1.255.1"

# `origin` is mirror, push (through), or hosted.
Content = namedtuple("Content", "name origin is_private")
CONTENTS = [
    Content("oci/mirror.test/public/app", "mirror", False),
    Content("oci/mirror.test/secret-one/app", "mirror", True),
    Content("oci/push.test/public/app", "push", False),
    Content("oci/push.test/secret-two/app", "push", True),
    Content("oci/push.test/vault/secret-three", "push", True),
    Content("oci/site/secret-four/app", "hosted", True),
    Content("oci/site/vault/secret-five", "hosted", True),
    Content("go/public.test/lib", "mirror", False),
    Content("go/corp.test/secret-six", "mirror", True),
    Content("go/hosted.test/secret-seven", "hosted", True),
    Content("go/hosted.test/vault/secret-eight", "hosted", True),
]
VAULTS = ["oci/push.test/vault", "oci/site/vault", "go/hosted.test/vault"]
# The branch's login gets everything from the head office except the vaults, whatever the other rules are.
BRANCH_RULES = [*(Rule(vault, "token:branch", "nothing") for vault in VAULTS), Rule("*", "token:branch", "private")]

Setup = namedtuple("Setup", "rules tables status has_sign_on_callers", defaults=[False])


def tables(pull, push, delete):
    return [
        Table("oci/site", "hosted", pull, push, delete),
        Table("oci/push.test", "upstream", [], push, []),
        Table("go/hosted.test", "hosted", pull, push, []),
    ]


def setups():
    usual = tables(["users"], ["token:pusher"], ["role:admin"])
    vaults = [Rule(v, who, give) for v in VAULTS for who, give in [("role:admin", "push"), ("anyone", "nothing")]]
    yield Setup([*vaults, Rule("oci/site/secret-four", "user:user", "push"), Rule("*", "users", "private")], usual, "anyone")
    yield Setup([Rule("*", "user:user", "nothing"), Rule("*", "anyone", "nothing")], usual, "viewer")
    yield Setup([Rule("oci/push.test/vault", "users", "public")], tables([], ["anyone", "users"], []), "anyone")
    denials = [Rule("oci/site/vault", CLAIM, "nothing"), Rule("go/corp.test", NETWORK, "private"), Rule("*", "anyone", "nothing")]
    yield Setup(denials, tables([GROUP, NETWORK], [CLAIM], ["oidc:corp"]), "anyone")
    restrictions = [Rule("oci/site/vault", GROUP, "nothing"), Rule("go", NETWORK, "public"), Rule("go", "anyone", "private")]
    yield Setup(restrictions, tables([NETWORK], ["oidc:corp"], []), "viewer", has_sign_on_callers=True)
    for seed in range(int(os.environ.get("EDGENODE_REPEATS") or 100) if IS_SOAK else 0):
        chance = random.Random(seed)
        who = ["anyone", "users", "role:operator", "user:user", "token:pusher", "oidc:corp", NETWORK, GROUP, CLAIM]
        patterns = ["*", "oci", "go", "oci/site", "oci/push.test", "go/hosted.test", *VAULTS]
        rules = [Rule(chance.choice(patterns), chance.choice(who), chance.choice(GRANTS + ["nothing"])) for _ in range(6)]
        lists = [chance.sample(who, chance.randint(0, 2)) for _ in range(3)]
        yield Setup(rules, tables(*lists), chance.choice(["anyone", "viewer"]))


def is_allowed(need, caller, content, setup, is_branch):
    """True, False, or None where the documents leave the status open."""
    is_valid = bool(caller.principal) or (caller.has_account and not is_branch)
    sees_status = setup.status == "anyone" or bool(caller.role)
    if content is None:
        # Whoever may have nothing of any kind gets no settings; the model does not search for that.
        has_denials = any(rule.give == "nothing" and "/" not in rule.content for rule in setup.rules)
        return {
            "nothing": True,
            "status": sees_status,
            "operator": caller.role in ("operator", "admin"),
            "administrator": caller.role == "admin",
            # Other logins need the right to pull everything; the model does not search for that.
            "revisions": caller.role in ("deployer", "admin") or (None if caller.role else False),
            "login": is_valid,
            "exchange": caller.name == "person",
            "token": is_valid or caller.header is None,
            "settings": (bool(caller.principal) or caller.header is None) and (None if has_denials else True),
        }[need]
    granted = rights(setup.rules, [] if is_branch else setup.tables, caller, content.name)
    is_image = content.name.startswith("oci/")
    uses_account = caller.has_account and is_image and content.origin != "hosted" and not is_branch
    may_read = ("private" if content.is_private and not uses_account else "public") in granted
    is_withheld = is_branch and "/vault/" in content.name
    accepts_pushes = content.origin != "mirror" and not is_branch
    may_push = accepts_pushes and ("push" in granted or (uses_account and "public" in granted))
    return {
        "nothing": True,
        "pull": may_read and not is_withheld,
        "push": may_push,
        "upload status": may_push or not accepts_pushes,
        "delete": accepts_pushes and content.origin == "hosted" and "delete" in granted,
        "why": bool(caller.role) and bool(granted) and (may_read or None),
        "admin": "admin" in granted
        and (not is_image or content.origin != "hosted" or is_branch or "delete" in granted),
    }[need]


class AccessMatrix(Scenario):
    def test_every_route_has_a_row(self):
        rows = NODE_ROWS + image_rows("a/b", Image("a")) + module_rows("a.test/b")
        self.assertEqual(routes_in_sources(), {row.route for row in rows})

    def test_no_registry_handler_opens_content_by_digest(self):
        directories = ["ProxyFront/Registry", "Cache/RegistryCore", "Hosted/Hosting", "Formats/OCI", "Cache/OCIClient", "Cache/Routing"]
        files = [path for name in directories for path in (ROOT / "Sources" / name).rglob("*.swift")]
        pattern = r"\bobject\(|coordinator\.cached\(|(hot|peek)Object\("
        opening = {path.name for path in files if re.search(pattern, re.sub(r"(value|glance|signature)\.object", "", path.read_text()))}
        self.assertEqual(opening, {"RepositoryLinks.swift", "StoredManifest.swift"})

    def configuration(self, setup, is_branch):
        node = self.branch if is_branch else self.office
        text = f'[access]\nchallenge = true\nstatus = "{setup.status}"\ntrusted_proxies = ["{PROXY}"]\n'
        text += f'login_keys = ["{self.signer}"]\n{self.user}'
        text += "".join(token_table(c.name, c.role) for c in CALLERS if (c.principal or "").startswith("token:"))
        text += f'[[access.oidc]]\nname = "corp"\nissuer = "{ISSUER}"\naudiences = ["edgenode"]\nclient_id = "cli"\n'
        text += f'keys_file = "{node.folder / "keys"}"\noperators = ["{GROUP}"]\n'
        for rule in setup.rules if is_branch else BRANCH_RULES + setup.rules:
            text += f'[[access.rule]]\ncontent = "{rule.content}"\nwho = "{rule.who}"\ngive = "{rule.give}"\n'
        if is_branch:
            login = node.write("parent", "edgenode_branch")
            return f'[registry]\n[go]\n[upstream]\nparent = "{self.office.url}"\nparent_token_file = "{login}"\n{text}'
        site, push, modules = setup.tables
        login = f'user = "node"\npassword_file = "{node.write("password", "secret")}"\n'
        return (
            f'[go]\nupstreams = "{self.proxy.url}"\nprivate = ["corp.test"]\n{text}{token_table("branch")}'
            + self.mirror.table("mirror.test", login)
            + self.pushed.table("push.test", f"{login}push = {json.dumps(push.push)}")
            + f'[[registry.hosted]]\nname = "site"\npull = {json.dumps(site.pull)}\npush = {json.dumps(site.push)}\n'
            + f"delete = {json.dumps(site.delete)}\n"
            + f'[[go.hosted]]\nmodules = ["hosted.test"]\npull = {json.dumps(modules.pull)}\n'
            + f"push = {json.dumps(modules.push)}\n"
        )

    def sign_on(self):
        """Gets logins from a third node, and makes the callers whose identity is indirect or uncertain."""
        provider = self.serve(Provider())
        provider.issuer, provider.person = ISSUER, {"sub": "alice", "groups": [*GUIDS, "staff"]}
        node = self.node(provider.table(f'discovery_url = "{provider.url}"'))
        self.signer = node.command("key").stdout.strip()
        login = json.loads(node.ask("POST", "/api/v1/login", bearer(provider.id_token())).body)["token"]
        provider.person["groups"] = ["staff"]
        self.sign_on_callers = [
            Caller("login", bearer(login), "oidc:corp", "operator", labels=[GROUP]),
            Caller("cookie", bearer(provider.cookie(node))),
            Caller("application", bearer(provider.id_token(azp="wiki"))),
            Caller("overage", bearer(provider.id_token(groups=None, _claim_names={"groups": "src1"}))),
            Caller("groupless", bearer(oidc_token()), "oidc:corp", unknown=[GROUP]),
            Caller("forwarded", None, labels=[NETWORK], headers={"X-Forwarded-For": "127.1.0.1:50000"}),
            Caller("unlocated", None, unknown=[NETWORK], headers={"X-Forwarded-For": "hidden"}),
        ]
        node.stop()

    def start(self):
        self.sign_on()
        logins = [basic("node", "secret"), basic("account", "secret")]
        self.mirror, self.pushed = self.serve(Registry(logins)), self.serve(Registry(logins))
        self.proxy, self.office, self.branch = self.serve(ModuleProxy()), self.node(), self.node()
        password = self.office.command("password", "user", stdin="secret\n").stdout.split()[2]
        self.user = f'[[access.user]]\nname = "user"\npassword_hash = "{password}"\n'
        for node in self.office, self.branch:
            node.write("keys", key_set(key("first")))
        first = Setup([], tables([], ["role:admin"], []), "anyone")
        self.office.configure(self.configuration(first, False))
        self.office.start()
        for content in CONTENTS:
            kind, name = content.name.split("/", 1)
            if kind == "go" and content.origin == "hosted":
                self.expect(self.office.ask("PUT", f"/{name}/@v/v1.0.0.zip", ADMIN.header, module_zip(name)), 201)
            elif content.origin == "hosted":
                self.expect(self.office.push(name, "1", Image(name), ADMIN.header), 201)
            elif kind == "oci":
                registry = self.mirror if content.origin == "mirror" else self.pushed
                registry.add(name.split("/", 1)[1], "1", Image(name))
        self.branch.configure(self.configuration(first, True))
        self.branch.start()

    def test_matrix(self):
        self.start()
        self.wrong, self.count = [], 0
        # The first set-up meets empty caches, the least privileged caller first. The others meet full ones.
        for number, setup in enumerate(setups()):
            print(f"set-up {number}: {setup}")
            for is_branch, node in [(False, self.office), (True, self.branch)]:
                node.configure(self.configuration(setup, is_branch))
                node.command("reload")
                for index, caller in enumerate(self.sign_on_callers if setup.has_sign_on_callers else CALLERS):
                    # A branch checks tokens and networks as the office does.
                    if is_branch and (caller.labels or caller.name == "expired" or setup.has_sign_on_callers):
                        continue
                    source = PROXY if caller.headers else f"127.{int(NETWORK in caller.labels)}.{number}.{index + 2}"
                    context = (node, source, caller, setup, is_branch)
                    self.check_rows(NODE_ROWS, None, context, all_methods=number == 0)
                    for content in CONTENTS:
                        kind, name = content.name.split("/", 1)
                        rows = image_rows(name, Image(name)) if kind == "oci" else module_rows(name)
                        self.check_rows(rows, content, context, all_methods=number == 0 and caller is ADMIN)
                    if not is_branch:
                        self.check_reuse(number, context)
            self.assertFalse(self.wrong, f"{len(self.wrong)} wrong answers:\n" + "\n".join(self.wrong[:60]))
        print(f"{self.count} requests agree with the model")

    def check_rows(self, rows, content, context, all_methods):
        node, source, caller, setup, is_branch = context
        for row in rows:
            # Uploads, manifests and blobs have a row for each of their methods.
            kind = re.sub(r"/(manifests|blobs)/[^/]+$", r"/\1/", row.path.split("?")[0])
            listed = {m for other in rows + NODE_ROWS if other.path.startswith(kind) for m in other.needs}
            for method in METHODS:
                if method not in row.needs and (not all_methods or (method in listed and row.needs and kind != "/")):
                    continue
                reply = node.ask(method, row.path, caller.header, row.body, {**(row.headers or {}), **(caller.headers or {})}, source)
                self.count += 1
                expected = row.allowed | {401, 403}
                if method not in row.needs:
                    expected = {400, 401, 403, 404, 405}
                elif allowed := is_allowed(row.needs[method], caller, content, setup, is_branch):
                    expected = row.allowed
                elif allowed is False:
                    expected = {401, 403, 405} if row.needs[method] in ("push", "delete") else {401, 403}
                    # A pusher who may not read is told to upload.
                    if method == "HEAD" and content and is_allowed("push", caller, content, setup, is_branch):
                        expected = expected | {404}
                where = f"{caller.name} at the {'branch' if is_branch else 'office'}: {method} {row.path}"
                if reply.status not in expected:
                    self.wrong.append(f"{where}: {reply.status}, not {sorted(expected)}: {reply.body[:200]}")
                if content is None:
                    self.check_names(reply, where, context)

    def check_names(self, reply, where, context):
        """Routes of the node as a whole name no private content that the caller may not pull."""
        _, _, caller, setup, is_branch = context
        if caller.role in ("operator", "admin"):
            return
        for content in CONTENTS:
            name = re.search(r"secret-\w+", content.name)
            granted = rights(setup.rules, [] if is_branch else setup.tables, caller, content.name)
            if name and name[0].encode() in reply.body and "private" not in granted:
                self.wrong.append(f"{where} names {content.name}")

    def check_reuse(self, number, context):
        """A caller gets another repository's layer into its own only if it may pull that layer."""
        node, source, caller, setup, _ = context
        for target in (c for c in CONTENTS if "secret-two" in c.name or "secret-four" in c.name):
            if not is_allowed("push", caller, target, setup, False):
                continue
            for index, other in enumerate(c for c in CONTENTS if c.name.startswith("oci/")):
                if ("private" if other.is_private else "public") in rights(setup.rules, setup.tables, caller, other.name):
                    continue
                image = Image(caller.name, layer=Image(other.name[4:]).layer)
                repository = f"{target.name[4:]}/copy-{number}-{caller.name}-{index}"
                mount = f"/v2/{repository}/blobs/uploads/?mount={image.layer_digest}"
                upload = f"/v2/{repository}/blobs/uploads/?digest={digest_of(image.config)}"
                self.expect(node.ask("POST", upload, caller.header, image.config, source=source), 201)
                for path in (mount, f"{mount}&from={other.name[4:]}"):
                    reply = self.expect(node.ask("POST", path, caller.header, source=source), 202)
                    node.ask("DELETE", reply.headers["Location"], caller.header, source=source)
                manifest = f"/v2/{repository}/manifests/1"
                self.expect(node.ask("PUT", manifest, caller.header, image.manifest, {"Content-Type": image.type}, source), 404)
                self.assertNotIn((repository.split("/", 1)[1], image.layer_digest), self.pushed.blobs)
                self.count += 4
