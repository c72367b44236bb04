"""A node keeps its identity through a damaged file, a power cut during a join, and Kubernetes' fsGroup."""

import contextlib
import http.client
import itertools
import json
import os
import re
import shutil
import signal
import socket
import ssl
import stat
import subprocess
from pathlib import Path

from dates import at_date_of
from harness import PROGRAM, ROOT, wait_until
from ports import free_port
from requirements import IS_SOAK, needs_root
from rollouts import key_of, pins
from sites import SiteScenario
from upstreams import Image

TILL = "/v2/site/till/manifests/1"
IDENTITY = ["node.key", "site/enrollment.json", "names.json", "site/identity.copy"]
OTHER_STATE = ["site/login.token", "site/head-office.crt", "site/cluster.secret", "fleet/active.json", "pins.json"]

# Kills the process after its STEP-th change to a name that contains `site/`, `node.key` or `identity.copy`.
POWER_CUT = r"""
#define _GNU_SOURCE
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int after(int result, const char *path) {
    static _Atomic int steps;
    int counts = strstr(path, "/site/") || strstr(path, "node.key") || strstr(path, "identity.copy");
    if (result == 0 && counts && ++steps == atoi(getenv("STEP"))) kill(getpid(), SIGKILL);
    return result;
}

int rename(const char *old, const char *new) { return after(renameat(AT_FDCWD, old, AT_FDCWD, new), new); }
int unlink(const char *path) { return after(unlinkat(AT_FDCWD, path, 0), path); }
"""


def data(node):
    return node.folder / ".local/share/edgenode"


def zero(file):
    file.write_bytes(bytes(file.stat().st_size))


def truncate(file):
    os.truncate(file, file.stat().st_size // 2)


def make_unreadable(file):
    """Root ignores a file's mode, but cannot read a directory either."""
    file.unlink()
    file.mkdir()


def flip_bit(file):
    """Turns one digit into another, so that the file still parses: one in the login, or else the last one."""
    content = bytearray(file.read_bytes())
    login = re.search(rb'"login":"[^"]*(\d)', content)
    content[login.start(1) if login else max(map(content.rfind, b"0123456789"))] ^= 1
    file.write_bytes(content)


DAMAGES = [zero, flip_bit, Path.unlink, truncate, make_unreadable]


def serves(node):
    with contextlib.suppress(OSError, http.client.HTTPException):
        return node.ask("GET", TILL).status == 200
    return False


class IdentityScenario(SiteScenario):
    def head_office(self, more=""):
        hq = super().head_office(more)
        self.expect(hq.push("site/till", "1", Image("till"), hq.ci), 201)
        return hq

    def roll_out(self):
        self.hq.command("rollout", "create", "till", "--from", "site/till:1", "--to", "shop-*")
        self.hq.command("rollout", "wait", "till", "--timeout", "60s")

    def wrap(self, node, script):
        """Runs the node's program at the end of a shell script."""
        node.program = node.write("wrapper", f"#!/bin/sh -e\n{script}\n")
        node.program.chmod(0o700)


class DamagedFiles(IdentityScenario):
    def test_a_site_serves_offline_after_any_one_file_is_damaged(self):
        hq, node = self.head_office(), self.enrolled_shop("shop-oslo")
        self.roll_out()
        key, pinned = key_of(node), pins(node)
        trust = ssl.create_default_context(cadata=node.ask("GET", "/client-config/ca.crt").body.decode())
        hq.stop()
        node.stop()
        if IS_SOAK:
            files = [file for pattern in ("site/**/*", "cluster/*", "fleet/*", "pins.json*") for file in data(node).glob(pattern)]
            names = {str(file.relative_to(data(node))) for file in files if file.is_file()}
            cases = list(itertools.product(sorted(names.union(IDENTITY)), DAMAGES))
        else:
            cases = list(itertools.product(IDENTITY, DAMAGES))[1::2] + [(name, zero) for name in [*OTHER_STATE, "site/tls/node.crt"]]
        for name, damage in cases:
            with self.subTest(file=name, damage=damage.__name__):
                file = data(node) / name
                intact = file.read_bytes()
                damage(file)
                try:
                    node.start()
                    self.expect(node.ask("GET", TILL), 200)
                    with socket.create_connection(("127.0.0.1", node.port), 30) as connection:
                        trust.wrap_socket(connection, server_hostname="127.0.0.1").close()
                    node.wait_for_log(key)
                    if name in IDENTITY:
                        node.wait_for_log_match(f"(restored|created) {file}")
                    if name in ("node.key", "site/enrollment.json", *OTHER_STATE[:3]):
                        self.assertEqual(file.read_bytes(), intact)
                finally:
                    node.stop()
                    # The next case must find no other damage.
                    if name not in IDENTITY + OTHER_STATE:
                        if file.is_dir():
                            file.rmdir()
                        file.write_bytes(intact)
                        file.chmod(0o600)
        hq.start()
        node.start()
        self.assertEqual(pins(node), pinned)
        # Moving a tag needs the record of which pins are the rollout's own.
        self.expect(hq.push("site/till", "1", Image("fixed till"), hq.ci), 201)
        self.roll_out()
        self.assertEqual(node.ask("GET", TILL).body, Image("fixed till").manifest)

    @needs_root
    def test_a_damaged_file_on_a_disk_that_cannot_be_written(self):
        hq, node = self.head_office(), self.enrolled_shop("shop-oslo")
        self.roll_out()
        key, directory = key_of(node), data(node)
        hq.stop()
        node.process.terminate()
        node.process.wait(60)
        disks = {
            "read-only": f"mount --bind {directory} {directory}; mount -o remount,bind,ro {directory}",
            "full": f"cd {directory}; mount -t tmpfs -o size=64m tmpfs {directory}; cp -a . {directory}; cd /; cat /dev/zero >{directory}/filler 2>&- || true",
        }
        cases = list(itertools.product(disks, IDENTITY + OTHER_STATE, [zero, Path.unlink]))
        if not IS_SOAK:
            cases = [("read-only", "node.key", Path.unlink), ("read-only", "site/head-office.crt", zero), ("full", "site/enrollment.json", zero)]
        for disk, name, damage in cases:
            with self.subTest(disk=disk, file=name, damage=damage.__name__):
                self.wrap(node, f"""exec unshare -m sh -ec '{disks[disk]}; exec "$@"' sh {PROGRAM} "$@" """)
                file = directory / name
                intact = file.read_bytes()
                damage(file)
                try:
                    node.start()
                    self.expect(node.ask("GET", TILL), 200)
                    node.wait_for_log(key)
                finally:
                    node.stop()
                    file.write_bytes(intact)
                    file.chmod(0o600)

    def test_a_head_office_keeps_its_key_and_backs_up_the_intact_one(self):
        hq = self.head_office()
        self.add_site("shop-oslo")
        key, file = key_of(hq), data(hq) / "node.key"
        flip_bit(file)
        self.assertIn("node.key is corrupt", hq.command("doctor", "--offline", check=False).stdout)
        hq.command("backup", hq.folder / "backup")
        hq.stop()
        file.unlink()
        hq.start()
        hq.wait_for_log(key)

        spare = self.node()
        spare.configure("")
        self.assertNotEqual(key_of(spare), key)
        spare.command("restore", hq.folder / "backup", "--replace-identity")
        zero(data(spare) / "node.key")
        self.assertEqual(key_of(spare), key)

    @at_date_of("identity-copy")
    def test_the_released_copies_open(self):
        fixture, node = ROOT / "Tests/Data/releases/identity-copy", self.machine("box")
        shutil.copytree(fixture / "data", data(node))
        node.environment["EDGENODE_UPSTREAM_PARENT"] = f"https://127.0.0.1:{free_port()}"
        node.start()
        for name in "node.key", "site/enrollment.json":
            self.assertEqual((data(node) / name).read_bytes(), (fixture.parent / "site-enrollment" / name).read_bytes())
        self.assertIn("parents", json.loads((data(node) / "names.json").read_text()))
        self.assertIn("rollout till", json.loads((data(node) / "pins.json").read_text())["owners"])


class DeliberateChanges(IdentityScenario):
    def test_a_key_can_be_replaced_or_deleted(self):
        node, other = self.machine("box"), self.machine("other")
        first, second, file = key_of(node), key_of(other), data(node) / "node.key"
        zero(file)
        self.assertEqual(key_of(node), first)
        shutil.copy(data(other) / "node.key", file)
        node.start()
        node.stop()
        zero(file)
        self.assertEqual(key_of(node), second)
        file.unlink()
        third = key_of(node)
        self.assertNotIn(third, (first, second))

        node.command("cluster", "init")
        file.unlink()
        self.assertEqual(key_of(node), third)
        shutil.rmtree(data(node) / "cluster")
        self.assertNotEqual(key_of(node), third)

    def test_leaving_removes_the_secrets_of_the_site(self):
        self.head_office()
        node = self.enrolled_shop("shop-oslo")
        node.stop()
        key = key_of(node)
        self.assertEqual(list(data(node).rglob("identity.copy")), [data(node) / "site/identity.copy"])
        shutil.rmtree(data(node) / "site")
        node.start()
        node.wait_for_log(key)
        self.assertNotIn("login.token", node.command("config", "show").stdout)
        self.assertFalse((data(node) / "site").exists())

    def test_deleting_the_names_forgets_only_those_of_members(self):
        hq, node = self.head_office(), self.machine("box")
        node.command("join", self.add_site("shop-oslo"))
        hq.stop()
        file = shutil.copy(ROOT / "Tests/Data/names/names-v1.json", data(node) / "names.json")
        saved = json.loads(file.read_text())
        for damage, members in (lambda _: None, saved["members"]), (zero, saved["members"]), (Path.unlink, {}):
            damage(file)
            node.start()
            node.stop()
            restored = json.loads(file.read_text())
            self.assertEqual((restored["parents"].keys(), restored["members"]), (saved["parents"].keys(), members))


class PowerCuts(IdentityScenario):
    def setUp(self):
        self.head_office()
        self.library = self.hq.folder / "cut.so"
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", self.library, self.hq.write("cut.c", POWER_CUT)], check=True)

    def run_until(self, step, node, *words):
        environment = {**node.environment, "LD_PRELOAD": str(self.library), "STEP": str(step)}
        with open(node.folder / "cut.log", "w") as log:
            process = subprocess.Popen([PROGRAM, *words, "--config", node.folder / "cluster.toml"], env=environment, stdout=log, stderr=log)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def test_joining_another_site(self):
        template = self.enrolled_shop("old-shop")
        template.stop()
        old_key, outcomes = key_of(template), set()
        for step in itertools.count(1):
            node, token = self.machine("box"), self.add_site(f"shop-{step}", "--single-use")
            shutil.copytree(data(template), data(node), ignore=shutil.ignore_patterns("*.sock"))
            status = self.run_until(step, node, "join", token).wait(120)
            if status == 0:
                break
            self.assertEqual(status, -signal.SIGKILL)
            enrollment = json.loads((data(node) / "site/enrollment.json").read_text())
            self.assertEqual(key_of(node), enrollment["key"], step)
            has_moved = enrollment["key"] != old_key
            outcomes.add(has_moved)
            if not has_moved:
                node.command("join", token)
            node.start()
            wait_until(lambda node=node: serves(node), f"the node serves after step {step}")
            self.assertIn(key_of(node), json.dumps(self.site("show", f"shop-{step}")))
            self.assertEqual(list(data(node).glob("site/pending-*.key")), [])
            node.stop()
            if has_moved and not IS_SOAK:
                break
        self.assertEqual(outcomes, {False, True})

    def test_joining_with_a_token_file(self):
        token = self.add_site("shop-*", "--imaging")
        # Step 7 writes the enrollment, while the key is still pending.
        for step in itertools.count(1) if IS_SOAK else (6, 7):
            node = self.machine(f"shop-{step}")
            node.environment["EDGENODE_CLUSTER_JOIN_TOKEN_FILE"] = str(node.write("token", token))
            process, log = self.run_until(step, node, "run"), node.folder / "cut.log"
            wait_until(lambda process=process, log=log: process.poll() or log.read_text().count("serving url") > 1, "the join ends")
            if process.poll() is None:
                self.assertGreater(step, 7)
                break
            node.environment["EDGENODE_NODE_LISTEN"] = f"127.0.0.1:{free_port()}"
            node.start()
            wait_until(lambda node=node: serves(node), f"the node serves after step {step}")
            self.assertNotIn("standalone", node.command("status", check=False).stdout + node.log)
            self.assertIn(key_of(node), json.dumps(self.site("show", f"shop-{step}")))
            node.stop()


@needs_root
class FSGroup(IdentityScenario):
    USER, GROUP = 65532, 2000

    def mount(self, node, owner=USER):
        """Changes the volume as the kubelet does at each mount, and runs the node as the pod's user."""
        node.stop()
        volume = data(node)
        for path in [volume, *volume.rglob("*")]:
            os.chown(path, 0 if path == volume else owner, self.GROUP)
            path.chmod(stat.S_IMODE(path.stat().st_mode) | (0o2770 if path.is_dir() else 0o660))
        for path in node.folder.rglob("*"):
            if volume not in (path, *path.parents):
                os.chown(path, self.USER, self.USER)
        os.chown(node.folder, self.USER, self.USER)
        # The pod's user may be unable to reach the build directory.
        self.wrap(node, f'exec setpriv --reuid {self.USER} --regid {self.USER} --groups {self.GROUP} /proc/self/fd/9 "$@" 9<{PROGRAM}')

    def assert_private(self, node):
        shared = [str(path.relative_to(data(node))) for path in data(node).rglob("*") if path.stat().st_mode & 0o2077]
        # The store's directory keeps the group from the content in it, and its marker file is empty.
        self.assertEqual([name for name in shared if not name.startswith(("store/", "deltas/", "git/", "store-shares-disk"))], [])

    def test_a_head_office_and_a_site_restart_on_their_volumes(self):
        hq = self.head_office()
        hq.stop()
        hq.command("cluster", "init", "--zone", "office", "--role", "private", "--role", "rollout")
        hq.environment["EDGENODE_CLUSTER_LISTEN"] = f"127.0.0.1:{free_port()}"
        hq.start()
        shop = self.enrolled_shop("shop-oslo")
        self.roll_out()
        for node in hq, shop:
            key = key_of(node)
            self.mount(node)
            self.assertEqual(key_of(node), key)
            node.start()
            node.wait_for_log(key)
            self.assertNotRegex(node.log, "standalone|failed to restrict|accessible to all")
            self.assert_private(node)
        self.expect(hq.push("site/till", "1", Image("fixed till"), hq.ci), 201)
        self.roll_out()
        self.assertEqual(shop.ask("GET", TILL).body, Image("fixed till").manifest)

        self.mount(hq, owner=1234)
        hq.start()
        self.assertNotIn("standalone", hq.log)
        hq.wait_for_log_match("failed to restrict .*cluster")
        secrets = [data(hq) / name for name in ("node.key", "cluster/secret", "tls/ca.key", "fleet/inventory.jsonl")]
        self.assertEqual({(file.stat().st_uid, stat.S_IMODE(file.stat().st_mode)) for file in secrets}, {(self.USER, 0o600)})

    def test_a_key_from_a_read_only_secret(self):
        node = self.machine("box")
        key, file = key_of(node), data(node) / "node.key"
        self.mount(node)
        pod = node.program.read_text().splitlines()[1]
        self.wrap(node, f"""exec unshare -m sh -ec 'mount --bind {file} {file}; mount -o remount,bind,ro {file}; {pod}' sh "$@" """)
        os.chown(file, 0, self.GROUP)
        file.chmod(0o440)
        node.start()
        node.stop()
        node.wait_for_log(key)
        node.wait_for_log(f"failed to restrict {file}")
        file.chmod(0o444)
        self.assertEqual(node.command("run", check=False).returncode, 77)
