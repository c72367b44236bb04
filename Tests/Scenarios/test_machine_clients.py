"""`edgenode clients configure`, `update` and `restore` below a root directory, and with real clients (docs/client-nodes.md)."""

import json
import os
import re
import shutil
import subprocess
import tarfile
import tempfile
import tomllib
from pathlib import Path

from client_nodes import ClientNodeScenario, data_directory, problems
from harness import PROGRAM, ROOT, Scenario, wait_until
from machines import Machine
from networks import isolate
from ports import free_port
from requirements import needs_root, needs_tools
from test_client_users import HANG

DAEMON, GO_ENV = "etc/docker/daemon.json", "home/ann/.config/go/env"
DROP_IN, OWN_HOSTS = "etc/containers/registries.conf.d/zz-edgenode.conf", "etc/containerd/certs.d/b.test/hosts.toml"
GO = (ROOT / ".cache/go/1.27.3").resolve()
# Ends the process at a call of fsync. There is one before and after each change.
POWER_CUT = r"""
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

int fsync(int descriptor) {
    static _Atomic int steps;
    return ++steps == atoi(getenv("STEP")) ? kill(getpid(), SIGKILL) : 0;
}
"""
USER = 1000 if os.geteuid() == 0 else os.geteuid()
# A machine with every client, and settings of its own for each. Its mirror is the source that `RootScenario` gives the node.
MACHINE = {
    **dict.fromkeys((f"usr/bin/{name}" for name in ("dockerd", "containerd", "kubelet", "podman", "go", "buildkitd", "k3s")), ""),
    "etc/passwd": f"daemon:x:1:1::/usr/sbin:/bin/false\nann:x:{USER}:{USER}::/home/ann:/bin/sh\ngone:x:1001:1001::/home/gone:/bin/sh\n",
    "etc/skel/.profile": "",
    DAEMON: '{\r\n\t"log-opts": {"max-size": "10m"},\r\n\t"registry-mirrors": ["http://127.0.0.1:1"]\r\n}',
    "etc/containerd/config.toml": 'version = 2\n[plugins."io.containerd.grpc.v1.cri".registry]\n  config_path = ""',
    OWN_HOSTS: 'server = "https://b.test"\n\n[host."http://127.0.0.1:1"]\n  ca = "own.crt"\n',
    "etc/containers/registries.conf": '[[registry]]\nlocation = "a.test"\ninsecure = true\n',
    "etc/buildkit/buildkitd.toml": 'debug = true\n[registry."a.test"]\n  insecure = true\n',
    "etc/rancher/k3s/registries.yaml": "configs:\n  a.test:\n    auth: {username: till, password: x}\nmirrors:\n    b.test:\n        endpoint: [http://127.0.0.1:1]\n",
    GO_ENV: "GOPRIVATE=git.test\nGOFLAGS=-mod=mod",
}


def tree(root):
    """Each path's content or target, mode and owner."""
    entries = {}
    for path in root.rglob("*"):
        status = path.lstat()
        content = path.readlink() if path.is_symlink() else path.is_file() and path.read_bytes()
        entries[str(path.relative_to(root))] = content, status.st_mode, status.st_uid, status.st_gid
    return entries


def requiring(kind, *scopes):
    return json.dumps({"default": [{"type": "insecureAcceptAnything"}], "transports": {"docker": {scope: [{"type": kind}] for scope in scopes}}})


def mirrors(path):
    return {table["prefix"]: [mirror["location"] for mirror in table.get("mirror", [])] for table in tomllib.loads(path.read_text())["registry"]}


class RootScenario(Scenario):
    def setUp(self):
        self.edge, self.address = self.node(), f"127.0.0.1:{free_port()}"
        self.edge.environment["EDGENODE_NODE_LISTEN"] = self.address
        data_directory(self.edge).mkdir(parents=True, mode=0o700)
        self.offer("a.test", "b.test")

    def offer(self, *registries, modules=("corp.example",)):
        tables = "".join(f'[[registry.upstream]]\nname = "{name}"\nurl = "http://127.0.0.1:1"\n' for name in ("docker.io", *registries))
        self.edge.configure(f'[go]\nupstreams = "off"\nprivate = {json.dumps(modules)}\n{tables}')

    def root(self, files):
        root = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        root.chmod(0o755)
        self.add(root, files)
        return root

    def add(self, root, files):
        for name, text in files.items():
            path = root / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(text.encode())
            path.chmod(0o755 if name.startswith("usr/bin/") else 0o640)
        for path in root.glob("home/ann/**/*"), root.glob("home/ann"):
            for each in path:
                os.chown(each, USER, USER if os.geteuid() == 0 else -1, follow_symlinks=False)

    def words(self, verb, root, *options):
        configuration = ["--config", self.edge.folder / "cluster.toml"] if verb == "configure" else []
        return [PROGRAM, "clients", verb, "--root", root, *options, *configuration]

    def clients(self, verb, root, *options, status=0):
        result = subprocess.run(self.words(verb, root, *options), env=self.edge.environment, capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(result.returncode, status, result.stdout + result.stderr)
        return json.loads(result.stdout) if "--json" in options else result.stdout + result.stderr


class Files(RootScenario):
    def test_the_dry_run_lists_what_is_then_changed_and_restore_undoes_it(self):
        root = self.root(MACHINE)
        # Configuration management often links a file, and the link must not lead out of the root.
        (root / DAEMON).rename(root / "etc/managed.json")
        (root / DAEMON).symlink_to("/etc/managed.json")
        before = tree(root)
        planned = self.clients("configure", root, "--dry-run", "--json")
        self.assertEqual(tree(root), before)

        self.assertTrue(self.clients("configure", root, "--json")["changed"])
        after = tree(root)
        changed = {f"/{name}" for name, entry in after.items() if entry[0] and entry != before.get(name) and not name.startswith("var/")}
        self.assertEqual({file["path"].replace(DAEMON, "etc/managed.json") for file in planned["files"]}, changed)
        self.assertEqual({name: after[name][1:] for name in before}, {name: entry[1:] for name, entry in before.items()})

        def toml(name):
            return tomllib.loads((root / name).read_text())

        url = f"http://{self.address}"
        self.assertEqual(json.loads(after["etc/managed.json"][0]), {"log-opts": {"max-size": "10m"}, "registry-mirrors": [url, "http://127.0.0.1:1"]})
        self.assertEqual(list(toml(OWN_HOSTS)["host"]), [f"{url}/v2/b.test", "http://127.0.0.1:1"])
        self.assertEqual(toml("etc/containerd/config.toml")["plugins"]["io.containerd.grpc.v1.cri"]["registry"], {"config_path": "/etc/containerd/certs.d"})
        self.assertEqual([table["prefix"] for table in toml(DROP_IN)["registry"] if table.get("insecure")], ["a.test"])
        self.assertEqual(toml("etc/buildkit/buildkitd.toml")["registry"]["a.test"], {"mirrors": [self.address], "insecure": True})
        self.assertIn(f'    "a.test":\n      endpoint: ["{url}"]\n', (root / "etc/rancher/k3s/registries.yaml").read_text())
        variables = dict(line.split("=", 1) for line in (root / GO_ENV).read_text().splitlines())
        expected = {"GOPRIVATE": "git.test", "GOFLAGS": "-mod=mod", "GOPROXY": f"{url}|direct", "GONOSUMDB": "git.test,corp.example"}
        self.assertEqual(variables, expected)

        self.assertIn("nothing was changed", self.clients("configure", root))
        self.assertEqual(tree(root), after)
        shutil.rmtree(data_directory(self.edge))
        for summary in "the client settings were changed", "nothing was changed":
            self.assertIn(summary, self.clients("restore", root))
            self.assertEqual({name: entry for name, entry in tree(root).items() if name not in ("var", "var/lib")}, before)

    def test_the_dry_run_shows_no_password(self):
        root = self.root({"usr/bin/dockerd": "", DAEMON: '{"proxies": {"https-proxy": "http://till:secret@proxy.test"}}'})
        output = self.clients("configure", root, "--dry-run")
        self.assertIn("***@proxy.test", output)
        self.assertNotIn("secret", output)

    def test_restore_keeps_later_edits(self):
        root = self.root(MACHINE)
        self.clients("configure", root)
        daemon = json.dumps({**json.loads((root / DAEMON).read_text()), "debug": True}, indent=4)
        hosts = (root / OWN_HOSTS).read_text() + '[host."https://later.test"]\n'
        self.add(root, {DAEMON: daemon + ",", OWN_HOSTS: hosts, GO_ENV: (root / GO_ENV).read_text().replace("corp.example", "corp.example,later.test")})
        self.assertIn(f"/{DAEMON} still has edgenode's settings", self.clients("restore", root, status=73))
        self.assertEqual((root / OWN_HOSTS).read_text(), MACHINE[OWN_HOSTS] + '[host."https://later.test"]\n')
        self.assertEqual((root / GO_ENV).read_text(), MACHINE[GO_ENV] + "\nGONOSUMDB=git.test,later.test\n")

        self.add(root, {DAEMON: daemon})
        self.clients("restore", root)
        self.assertEqual((root / DAEMON).read_text(), json.dumps({**json.loads(MACHINE[DAEMON]), "debug": True}, indent=4))

    def test_docker_with_the_containerd_store_keeps_its_mirrors_and_insecure_registries(self):
        settings = '{"features": {"containerd-snapshotter": true}, "registry-mirrors": ["http://127.0.0.1:1"], "insecure-registries": ["a.test"]}'
        root = self.root({"usr/bin/dockerd": "", DAEMON: settings, "etc/docker/certs.d/b.test/ca.crt": ""})
        self.clients("configure", root)
        hub, insecure, private = (tomllib.loads((root / f"etc/docker/certs.d/{name}/hosts.toml").read_text()) for name in ("docker.io", "a.test", "b.test"))
        self.assertEqual((root / DAEMON).read_text(), settings)
        self.assertEqual(list(hub["host"]), [f"http://{self.address}/v2/docker.io", "http://127.0.0.1:1"])
        self.assertEqual((insecure["server"], insecure["host"]["https://a.test"]["skip_verify"]), ("http://a.test", True))
        self.assertEqual((private["server"], private["ca"], private["capabilities"]), ("https://b.test", ["/etc/docker/certs.d/b.test/ca.crt"], ["pull", "resolve", "push"]))

    def test_linked_directories_get_no_conflicting_files(self):
        settings = '{"features": {"containerd-snapshotter": true}}'
        root = self.root({"usr/bin/dockerd": "", "usr/bin/containerd": "", DAEMON: settings, "etc/docker/certs.d/a.test/ca.crt": "", "etc/containerd/config.toml": ""})
        (root / "etc/docker/certs.d/b.test").symlink_to("a.test")
        (root / "etc/containerd/certs.d").symlink_to("../docker/certs.d")
        report = self.clients("configure", root, "--json")
        self.assertEqual([file["path"] for file in report["files"]], ["/etc/docker/certs.d/docker.io/hosts.toml"])
        self.assertIn("is the same directory as", " ".join(report["notes"]))
        self.assertFalse(self.clients("configure", root, "--json")["changed"])

    def test_signature_policies_of_the_system_and_of_a_user_keep_applying(self):
        own = "home/ann/.config/containers"
        files = {
            "usr/bin/podman": "",
            "etc/passwd": MACHINE["etc/passwd"],
            "etc/containers/policy.json": requiring("signedBy", "a.test/team"),
            "etc/containers/registries.d/own.yaml": "docker:\n  b.test/team:\n    use-sigstore-attachments: true\n",
            f"{own}/policy.json": requiring("signedBy", "a.test", "docker.io"),
        }
        root = self.root(files)
        output = self.clients("configure", root)
        self.assertIn("podman pulls a.test without the node, because /etc/containers/policy.json requires signatures", output)
        self.assertIn(f"podman of the user ann pulls docker.io without the node, because /{own}/policy.json", output)
        self.assertEqual(mirrors(root / DROP_IN), {name: [f"{self.address}/{name}"] for name in ("b.test", "docker.io")})
        self.assertIn(f'"{self.address}/b.test/team":\n    use-sigstore-attachments: true', (root / "etc/containers/registries.d/zz-edgenode.yaml").read_text())
        drop_in = root / own / "registries.conf.d/zz-edgenode.conf"
        self.assertEqual((mirrors(drop_in), drop_in.stat().st_uid), ({"docker.io": []}, USER))

        self.add(root, {"etc/containers/registries.conf": '[[registry]]\nlocation = "b.test"\nblocked = true\n'})
        self.assertIn("/etc/containers/registries.conf blocks it", self.clients("update", root))
        self.assertEqual(list(mirrors(root / DROP_IN)), ["docker.io"])

    def test_the_clients_follow_the_node_which_reports_their_problems(self):
        root = self.root({**MACHINE, "run/user/1000/docker.sock": "", "snap/bin/docker": ""})
        output = self.clients("configure", root, status=73)
        self.assertRegex(output, "(?s)rootless docker does not use the node.*the docker snap does not use the node")
        self.offer("a.test", "c.test", modules=["corp.example", "new.example"])
        self.edge.start()
        facts = data_directory(self.edge) / "setup.json"
        wait_until(lambda: facts.exists() and "local_client_unsupported" in problems(self.edge), "the node reads the result")

        for name in "run", "snap":
            shutil.rmtree(root / name)
        self.clients("update", root)
        self.assertEqual(sorted(mirrors(root / DROP_IN)), ["a.test", "c.test", "docker.io"])
        self.assertEqual((root / OWN_HOSTS).read_text(), MACHINE[OWN_HOSTS])
        self.assertIn("GONOSUMDB=git.test,corp.example,new.example\n", (root / GO_ENV).read_text())
        wait_until(lambda: "local_client_unsupported" not in problems(self.edge), "the problem ends")

        before = tree(root)
        facts.write_text(json.dumps({**json.loads(facts.read_text()), "registries": ["../../cron.d"]}))
        self.assertIn("invalid or repeated name", self.clients("update", root, status=73))
        self.assertEqual(tree(root), before)
        wait_until(lambda: "local_clients_outdated" in problems(self.edge), "the node reports the failed update")

    @needs_root
    def test_a_user_cannot_direct_writes_and_a_later_user_is_restored(self):
        root = self.root({"usr/bin/go": "", "etc/passwd": MACHINE["etc/passwd"], "etc/skel/.profile": "", "etc/shadow": "secret\n", "home/ann/.config/go/x": ""})
        (root / GO_ENV).symlink_to("/etc/shadow")
        self.assertIn(f"the go settings of the user ann were not changed, because /{GO_ENV} cannot be read", self.clients("configure", root))
        self.assertEqual((root / "etc/shadow").read_text(), "secret\n")

        (root / GO_ENV).unlink()
        self.add(root, {GO_ENV: (root / "etc/skel/.config/go/env").read_text() + "GOFLAGS=-v\n"})
        self.clients("restore", root)
        self.assertEqual((root / GO_ENV).read_text(), "GOFLAGS=-v\n")

    @needs_root
    def test_a_read_only_or_full_etc_is_left_unchanged(self):
        root = self.root({name: text for name, text in MACHINE.items() if name != "usr/bin/k3s"})
        before = tree(root / "home")
        # The full file system has room for some of the new files.
        for fault, reason in ("mount -o remount,ro etc", "Read-only"), ("head -c 8192 /dev/zero >etc/a; cat /dev/zero >etc/b; rm etc/a", "No space"):
            script = f"""cp -a etc copy; mount -t tmpfs -o size=256k none etc; cp -a copy/. etc; {fault}
                "$@"; echo "status $?"; diff -r -x b copy etc && echo same; rm -r copy"""
            words = ["unshare", "--mount", "sh", "-c", script, "sh", *self.words("configure", root)]
            result = subprocess.run(words, cwd=root, env=self.edge.environment, capture_output=True, text=True, timeout=120, check=False)
            self.assertEqual(result.stdout, "status 73\nsame\n", result.stderr)
            self.assertRegex(result.stderr, f"{reason}.*no setting was changed")
            self.assertEqual((tree(root / "home"), (root / "var/lib/edgenode-setup").exists()), (before, False))

    def test_the_released_formats_open(self):
        fixture, root = ROOT / "Tests/Data/releases/machine-clients", self.root({})
        with tarfile.open(fixture / "root.tar.gz") as archive:
            archive.extractall(root)
        self.clients("restore", root)
        settings = {str(path.relative_to(root)): path.read_bytes().decode() for path in root.rglob("*") if path.is_file()}
        self.assertEqual(settings, json.loads((fixture / "restored.json").read_text()))

        self.clients("configure", root)
        shutil.copy(fixture / "setup.json", data_directory(self.edge))
        self.clients("update", root)
        self.assertIn("released.test", mirrors(root / DROP_IN))
        shutil.copy(fixture / "setup-result.json", data_directory(self.edge))
        self.edge.start()
        wait_until(lambda: "local_client_unsupported" in problems(self.edge), "the node reads the result")
        self.assertNotIn("local_restart_pending", problems(self.edge))


class HeadOffice(RootScenario, ClientNodeScenario):
    def test_it_shows_a_tills_failure_until_that_is_repaired(self):
        self.head_office()
        token, till = self.enrolled_site(), self.new_till()
        till.environment["EDGENODE_NODE_LISTEN"] = self.address
        root = self.root({"usr/bin/podman": "", "etc/containers/registries.conf": "[[registry]\n"})
        before = tree(root)
        planned = till.command("join", "-", "--dry-run", "--root", root, stdin=token, check=False)
        self.assertEqual((planned.returncode, tree(root)), (73, before), planned.stderr)
        self.assertIn("registries.conf is not valid TOML", till.command("join", "-", "--root", root, stdin=token, check=False).stderr)
        self.start_till(till)

        def is_shown():
            return "podman is not fully configured" in self.hq.command("site", "show", "shop", check=False).stdout

        wait_until(is_shown, "the head office shows the failure")
        self.add(root, {"etc/containers/registries.conf": ""})
        self.clients("update", root)
        self.assertIn("docker.io", mirrors(root / DROP_IN))
        wait_until(lambda: not is_shown(), "the problem ends")


class PowerCuts(RootScenario):
    def setUp(self):
        super().setUp()
        self.library = self.edge.folder / "cut.so"
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", self.library, self.edge.write("cut.c", POWER_CUT)], check=True)

    def interrupted(self, step, verb, root):
        environment = {**self.edge.environment, "LD_PRELOAD": str(self.library), "STEP": str(step)}
        return subprocess.run(self.words(verb, root), env=environment, capture_output=True, timeout=120, check=False).returncode < 0

    def test_restore_follows_an_interruption_at_any_step(self):
        files = {name: text for name, text in MACHINE.items() if name.rpartition("/")[2] not in ("kubelet", "buildkitd", "k3s")}
        root = self.root({**files, "var/lib/dpkg/status": ""})
        before = tree(root)
        for verb in "configure", "restore":
            for step in range(1, 100):
                if verb == "restore":
                    self.clients("configure", root)
                was_killed = self.interrupted(step, verb, root)
                self.assertIn("registry-mirrors", json.loads((root / DAEMON).read_text()))
                self.clients("restore", root)
                self.assertEqual(tree(root), before, f"{verb}, step {step}")
                if not was_killed:
                    break
            self.assertGreater(step, 8)


@needs_root
@needs_tools("systemd-root/.stamp", "go/1.27.3")
class RealClients(Scenario):
    """A node with its clients in one machine, whose upstream runs in the test's own network namespace."""

    def setUp(self):
        isolate(self)
        self.till = till = Machine(self, "client", shared=[GO, Path(PROGRAM).resolve().parent])
        subprocess.run(["sh", "-ec", f"ip link add lan up type veth peer eth0 netns {till.pid}; ip address add 10.48.0.1/24 dev lan"], check=True)
        till.run(f"ip address add 10.48.0.2/24 dev eth0 && ip link set eth0 up && ln -s {GO}/bin/go /usr/bin/go && ln -s /bin/true /usr/bin/kubelet")
        till.install_program()
        self.offer("docker.io", "a.test")
        till.run("cat >/etc/containerd/config.toml", 'version = 2\n[plugins."io.containerd.grpc.v1.cri".containerd]\nsnapshotter = "native"\n')
        till.run("useradd --create-home ann && useradd --create-home bob && systemctl start edgenode containerd")

    def offer(self, *registries):
        tables = "".join(f'[[registry.upstream]]\nname = "{name}"\nurl = "http://10.48.0.1:1"\n' for name in registries)
        node = '[node]\ndata_dir = "/var/lib/edgenode"\n[store]\nreserved_free = "0"\n'
        self.till.run("cat >/etc/edgenode/cluster.toml", f'sumdb = []\n{node}[go]\nupstreams = "off"\n[registry]\npublic = false\n{tables}')

    def clients(self, words, status=0):
        output = self.till.run(f'edgenode clients {words} || echo "status $?"')
        self.assertEqual(re.findall(r"(?m)^status (\d+)", output), [str(status)] if status else [], output)
        return output

    def wait_for_problems(self, *codes):
        def present():
            return re.findall(r'"code" ?: ?"(local_\w+)"', self.till.run("edgenode status --json", check=False))

        wait_until(lambda: set(present()) == set(codes), f"the node has the problems {codes}")

    def test_each_client_is_checked_followed_and_restored(self):
        till, listing = self.till, "find /etc /root /home -type f ! -name cluster.toml -exec sha256sum {} + | sort"
        before = till.run(listing)
        till.run(HANG.format("/home/bob") + " >/dev/null 2>&1")
        output = self.clients("configure")
        self.assertRegex(output, "(?s)created /home/ann/.*done: restart containerd.*CRI plugin pulls.*not checked: docker.*/home/bob does not respond")
        self.assertEqual(till.run("systemctl is-active docker", check=False), "inactive\n")
        till.run("umount -l /home/bob")
        self.clients("restore")
        self.assertEqual(set(before.splitlines()) ^ set(till.run(listing).splitlines()), set())

        till.run("""
            systemctl start docker && tar -c -T /dev/null | docker import - empty
            docker run -d --name app --network none -v /usr:/usr -v /usr/lib:/lib -v /usr/lib64:/lib64 empty /usr/bin/sleep 600""")
        before = till.run(listing)
        self.assertIn("would reload dockerd", self.clients("configure --dry-run", 73))
        self.assertEqual(till.run(listing), before)

        self.assertIn("docker pulls from the node only after a restart", self.clients("configure", 73))
        self.assertEqual(till.run("docker ps --format '{{.Names}}'"), "app\n")
        self.wait_for_problems("local_restart_pending")
        till.run("docker rm -f app && systemctl restart containerd docker")
        self.wait_for_problems()

        checked = re.findall(r"(?m)^checked: (.*) pulls (\S+)", self.clients("configure"))
        expected = [(client, "docker.io") for client in ("docker", "ctr", "containerd's CRI plugin", "podman")]
        self.assertCountEqual(checked, [*expected, ("docker", "a.test"), ("go", "modules")])
        self.assertEqual(till.run("docker images -q '*/*/check'; ctr -n k8s.io images ls -q; ctr namespaces ls -q | grep edgenode || true"), "")
        self.assertIn("127.0.0.1:4898|", till.run("GOENV=/home/ann/.config/go/env HOME= go env GOPROXY"))

        till.run("cat >/etc/containers/policy.json.new", '{"default": [{"type": "reject"}]}')
        till.run("cp /etc/containers/policy.json /tmp && mv /etc/containers/policy.json.new /etc/containers/policy.json")
        self.assertIn("its policy rejects the unsigned test image", self.clients("configure"))
        till.run("cp /tmp/policy.json /etc/containers")

        till.run("printf '#!/bin/sh\\necho broken >&2; exit 1\\n' >/usr/local/bin/go && chmod +x /usr/local/bin/go")
        self.assertIn("go has failed its test pull", till.run("PATH=/usr/local/bin:$PATH edgenode clients configure", check=False))
        till.run("rm /usr/local/bin/go")
        self.offer("docker.io", "a.test", "b.test")
        till.run("systemctl reload edgenode")
        wait_until(lambda: "b.test" in till.run(f"cat /{DROP_IN}"), "podman gets the new registry")
        # This dockerd's builder trusts the CA for a later registry only after a restart.
        self.wait_for_problems("local_restart_pending")
        till.run("systemctl reset-failed && systemctl restart docker")
        self.wait_for_problems()

        till.run("systemctl stop edgenode")
        self.assertIn("127.0.0.1:4898", till.run("docker info --format '{{.RegistryConfig.Mirrors}}'"))
        self.clients("restore")
        self.assertEqual(till.run("docker info --format '{{.RegistryConfig.Mirrors}}'"), "[]\n")
        self.assertEqual(set(before.splitlines()) ^ set(till.run(listing).splitlines()), set())
