"""The relay and the refresh timer of a site's clients (docs/fleet/client-nodes.md), with systemd and real clients."""

import os
import random
import re
import subprocess
import sys
import tomllib
import unittest
import uuid

from crashes import WatchedProcess
from harness import PROGRAM, ROOT, Scenario, basic, wait_until
from machines import Machine
from networks import Namespace, Network
from requirements import needs_root, needs_tools
from rollouts import FAST
from test_site_join import data

GO = (ROOT / ".cache/go/1.27.3").resolve()
FIXTURE = ROOT / "Tests/Data/releases/client-refresh/refresh"
VALIDATOR = ROOT / "Sources/Node/CEmbeddedFiles/scripts/refresh-data.awk"
RELAY = "/etc/edgenode-relay"
SETTINGS = "/etc/docker /etc/containerd /etc/containers /etc/edgenode-* /etc/systemd/system /var/lib/edgenode-client /root/.config"
PULLS = {
    "docker": "docker pull {0} && docker rmi {0}",
    "containerd": "ctr content fetch --hosts-dir /etc/containerd/certs.d {0} >/dev/null",
    "podman": "podman --storage-driver vfs pull {0}",
    "go": "go list -m edgenode.invalid/check@v0.0.0-{1}",
}
INVALID_LINES = [
    "registry https $(touch${IFS}/tmp/owned)",
    "registry https `id`.example",
    "registry https ../../cron.d",
    "registry https ..",
    "registry https _default",
    'registry https a"b.example',
    "registry https a&b.example",
    "registry https a.example:99999",
    "registry https -rf",
    "registry file a.example",
    "registry https a.example b.example",
    "registry https a.example\r",
    "registry https " + "a." * 200 + "example",
    "offline a.example#",
    "needed *",
    "node 127.0.0.1",
    "node 0.0.0.0",
    "node 010.0.0.1",
    "node 10.0.0.1/../x",
    "host -x",
    "id ../x",
    "removed .*",
    "removed 127.0.0.1",
    "registry-ca ';id;'",
    "end\nregistry https late.example",
    "\n".join(f"node 192.168.1.{number}" for number in range(1, 18)),
    "\n".join(f"registry https r{number}.example" for number in range(257)),
]
# A node with the stolen key of a real one. It answers with the file of the request's name, or with 404.
STOLEN_NODE = """
import http.server, pathlib, ssl, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        print(self.path, flush=True)
        file = pathlib.Path(sys.argv[1], self.path.partition("?")[0].rpartition("/")[2])
        self.send_response(200 if file.exists() else 404)
        self.end_headers()
        self.wfile.write(file.read_bytes() if file.exists() else b"")
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(*sys.argv[2:])
server = http.server.HTTPServer(("", 4890), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True)
print("ready", flush=True)
server.serve_forever()
"""


def refresh_data(*lines):
    return "\n".join(["edgenode-refresh 1", *lines, "end\n"])


class Validation(unittest.TestCase):
    def validate(self, text):
        result = subprocess.run(["awk", "-f", VALIDATOR], input=text.encode("latin-1"), capture_output=True, env={"LC_ALL": "C", "PATH": "/usr/bin:/bin"}, check=False)
        self.assertIn(result.returncode, (0, 1), result.stderr)
        return None if result.returncode else result.stdout.decode().splitlines()

    def test_the_first_format_is_accepted(self):
        self.assertEqual(self.validate(FIXTURE.read_text()), FIXTURE.read_text().splitlines()[1:-1])

    def test_invalid_data_is_rejected_as_a_whole(self):
        for text in [refresh_data("node 10.0.0.1", line) for line in INVALID_LINES] + ["", "edgenode-refresh 1\n", "edgenode-refresh 2\nend\n"]:
            self.assertIsNone(self.validate(text), text)

    def test_unknown_keys_and_broad_patterns_are_ignored(self):
        patterns = ["*", "*.com", "a.example,*", "a.example/'", "*.corp.example", "git.example/team/*"]
        self.assertEqual(self.validate(refresh_data("later key", *(f"go {pattern}" for pattern in patterns))), ["go *.corp.example", "go git.example/team/*"])

    def test_the_format_with_capabilities_is_accepted(self):
        text = (ROOT / "Tests/Data/releases/client-script-2/refresh").read_text()
        self.assertEqual(self.validate(text), text.splitlines()[1:-1])

    def test_the_format_with_offline_registries_is_accepted(self):
        text = (ROOT / "Tests/Data/releases/client-refresh-offline/refresh").read_text()
        self.assertEqual(self.validate(text), text.splitlines()[1:-1])

    def test_only_harmless_capabilities_are_accepted(self):
        accepted = ["server-capabilities pull,resolve,push", "node-capabilities pull,resolve,referrers"]
        ignored = ["node-capabilities pull,resolve,push", "server-capabilities pull", 'server-capabilities pull,resolve,push"]']
        self.assertEqual(self.validate(refresh_data(*ignored, *accepted)), accepted)

    def test_mutations_never_yield_a_special_character(self):
        generator = random.Random(67)
        for _ in range(200):
            text = list(refresh_data("host a", "id 0123456789abcdef", "removed 10.0.0.2", "node 10.0.0.1", "registry https a.example:1", "go a.example/b", "site-ca QQ=="))
            text[generator.randrange(19, len(text))] = generator.choice("$`'\"\\;&|<>(){}[]#@ ./\t\r\n\x01\xff")
            for line in self.validate("".join(text)) or []:
                self.assertRegex(line, r"^(host|id|removed|node|registry https|go|site-ca) [\w.:/=]+$")


class ShopScenario(Scenario):
    """A head office, nodes and a till on one network. The till pulls the built-in image of registries that it cannot reach."""

    def host(self, name, place=None, more=""):
        """Returns a node that has a network namespace of its own, or that of `place`."""
        node = self.node()
        node.place = place or Namespace(self)
        if not place:
            node.place.run("ip link set lo up")
            self.lan.attach(node.place)
        node.program = node.write("program", f'#!/bin/sh\nexec nsenter -t {node.place.pid} -n {PROGRAM} "$@"\n')
        node.program.chmod(0o700)
        node.environment["EDGENODE_NODE_LISTEN"] = "0.0.0.0:4890,127.0.0.1:0"
        node.text = f'[registry]\n[node]\nname = "{name}"\n{FAST}{more}'
        node.configure(node.text)
        return node

    def open_shop(self, *programs, authority=None):
        """Sets up a till that has only these client programs."""
        self.lan = Network(self, "192.168.1")
        self.hq = self.host("hq")
        output = self.hq.command("setup", "--name", self.hq.place.address, "--modules", "corp.example").stdout
        self.hq.ci = basic("ci", re.search(r"^token\s+(\S+)", output, re.MULTILINE)[1])
        self.hq.start()
        self.token = re.search(r"edgenode-site-\S+", self.hq.command("site", "add", "oslo").stdout)[0]
        self.first = self.join("oslo-1")
        if authority:
            path = data(self.first) / "site/tls/root.crt"
            self.hq.command("site", "set", "oslo", "--ca", authority)
            wait_until(lambda: not path.exists(), "the node uses the shared CA")
            self.first.stop()
            self.first.start()
        self.till = Machine(self, "till", shared=[GO])
        self.lan.attach(self.till)
        self.till.run(f"ip link set lo up && ln -s {GO}/bin/go /usr/bin/go")
        for program in {"dockerd", "containerd", "podman", "go"} - set(programs):
            self.till.run(f"rm $(command -v {program})")
        if "dockerd" in programs:
            self.till.run("systemctl start docker")

    def join(self, name, place=None):
        node = self.host(name, place)
        node.client_command = re.search(r"curl .*client-config", node.command("join", self.token).stdout)[0]
        node.start()
        return node

    def configure_till(self, node):
        output = self.till.run(f"{node.client_command} | sh")
        self.assertIn("their settings follow the site", output)
        self.assertNotIn("first refresh failed", output)
        # The tests decide when the timer would fire.
        self.till.run("systemctl stop edgenode-refresh.timer")
        return output

    def refresh(self, check=True):
        self.till.run("systemctl start edgenode-refresh", check=check)
        return self.till.run(f"cat {RELAY}/result").strip()

    def relay_nodes(self):
        return [line.removesuffix(":4890") for line in self.till.run(f"cat {RELAY}/nodes").split()]

    def pull(self, client, registry="quay.io"):
        tag = "t" + uuid.uuid4().hex
        self.till.run(PULLS[client].format(f"{registry}/edgenode--builtin/check:{tag}", tag))

    def pull_with_all(self, registry="quay.io"):
        for client in PULLS:
            self.pull(client, registry)
        self.pull("docker", "docker.io")

    def files(self):
        """The till's settings with their times of modification."""
        return self.till.run(f"find {SETTINGS} -type f ! -path '*/telemetry/*' -printf '%p %T@\\n' 2>/dev/null | sort", check=False)

    def move(self, node, address):
        node.place.run(f"ip address flush dev eth0 && ip address add {address}/24 dev eth0")
        node.place.address = address

    def extend_head_office(self, text):
        self.hq.configure(self.hq.text + text)
        self.hq.command("reload")

    def host_modules(self, prefix, more=""):
        """Extends the head office with a prefix of private modules, and publishes one."""
        self.extend_head_office(f'{more}[[go.hosted]]\nmodules = ["{prefix}"]\n')
        source = self.hq.folder / "module"
        source.mkdir(exist_ok=True)
        (source / "go.mod").write_text(f"module {prefix}/first\n")
        self.hq.command("publish", source, f"{prefix}/first@v1.0.0")

    def refresh_until(self, command):
        wait_until(lambda: self.refresh() and "yes" in self.till.run(f"{command} && echo yes", check=False), command)


@needs_root
@needs_tools("systemd-root/.stamp", "go/1.27.3")
class Till(ShopScenario):
    def test_podman_follows_the_site_until_uninstall(self):
        self.open_shop("podman")
        self.configure_till(self.first)
        before = self.files()
        self.assertEqual((self.refresh(), self.files()), ("ok", before))
        self.assertNotIn(":4899", self.till.run("ss -Hltn"))

        self.extend_head_office('[[registry.upstream]]\nname = "registry.corp.example:5000"\n')
        self.refresh_until("grep -q registry.corp.example_5000 /etc/containers/registries.conf.d/edgenode.conf")
        self.move(self.first, "192.168.1.200")
        # The failed connection starts a refresh.
        self.till.run("! curl -s https://localhost:4898/healthz")
        wait_until(lambda: self.relay_nodes() == ["192.168.1.200"], "the till finds the node", 60)
        self.pull("podman", "registry.corp.example:5000")

        self.till.run("curl -fsS https://localhost:4898/client-config/uninstall | sh")
        self.assertEqual(self.till.run("find /etc /var/lib -name '*edgenode*'; ss -Hltn"), "")


@needs_root
@needs_tools("systemd-root/.stamp", "go/1.27.3")
class AllClients(ShopScenario):
    def test_clients_follow_nodes_registries_and_patterns(self):
        self.open_shop("dockerd", "containerd", "podman", "go")
        self.till.run("useradd -m cashier && su cashier -c 'go env -w GONOSUMDB=own.example'")
        self.configure_till(self.first)
        docker = self.till.run("systemctl show -p MainPID docker containerd")
        self.assertIn("localhost:4898", self.till.run("cat /etc/containerd/certs.d/_default/hosts.toml"))

        second = self.join("oslo-2")
        self.refresh_until(f"grep -q {second.place.address} {RELAY}/nodes")
        self.host_modules("tools.example", '[[registry.upstream]]\nname = "registry.corp.example"\n')
        self.refresh_until("test -e /etc/docker/certs.d/registry.corp.example/edgenode.crt && go env GONOSUMDB | grep -q tools.example")
        self.assertEqual(set(self.till.run("su cashier -c 'go env GONOSUMDB'").strip().split(",")), {"tools.example", "own.example"})
        self.pull_with_all("registry.corp.example")

        # Even without a refresh, each client's pull waits for the dead node only once.
        self.till.run("systemctl stop edgenode-refresh.path")
        self.first.place.run("nft 'add table ip off; add chain ip off in { type filter hook input priority 0; policy drop; }'")
        for client, registry in [*((client, "quay.io") for client in PULLS), ("docker", "docker.io")]:
            self.till.run("rm -f /run/edgenode-relay/*")
            self.pull(client, registry)
            self.assertIn(f"{self.first.place.address}:4890", self.till.run("ls /run/edgenode-relay"), client)
        self.refresh()
        self.assertEqual(self.relay_nodes(), [second.place.address, self.first.place.address])

        self.move(second, "192.168.1.77")
        self.refresh()
        self.assertEqual(self.relay_nodes()[0], "192.168.1.77")
        self.pull_with_all()
        self.extend_head_office("")
        self.refresh_until("test ! -e /etc/docker/certs.d/registry.corp.example -a ! -e /etc/containerd/certs.d/registry.corp.example")
        self.assertEqual(self.till.run("systemctl show -p MainPID docker containerd"), docker)

        self.till.run("curl -fsS https://localhost:4898/client-config/uninstall | sh")
        self.assertEqual(self.till.run("find /etc /var/lib -maxdepth 4 -name '*edgenode*'; su cashier -c 'go env GONOSUMDB'"), "own.example\n")

    def test_docker_uses_a_node_that_has_just_come_back_when_the_other_fails(self):
        self.open_shop("dockerd", "containerd")
        second = self.join("oslo-2")
        self.configure_till(self.first)
        self.refresh_until(f"grep -q {second.place.address} {RELAY}/nodes")
        self.till.run("systemctl stop edgenode-refresh.path")
        self.first.stop()
        self.pull("docker", "docker.io")
        self.assertIn(f"{self.first.place.address}:4890", self.till.run("ls /run/edgenode-relay"))
        self.first.start()
        second.stop()
        self.pull("docker", "docker.io")

    def test_docker_follows_a_renamed_head_office_and_finds_the_node_by_its_name(self):
        self.open_shop("dockerd", "containerd", "go")
        self.configure_till(self.first)
        name = "registry.newcorp.example:4890"
        self.hq.configure(self.hq.text.replace("[registry]\n", f'[registry]\nhosts = ["{name}", "{self.hq.place.address}:4890"]\n'))
        self.hq.stop()
        self.hq.start()
        self.refresh_until(f"test -e /etc/docker/certs.d/{name}/edgenode.crt")
        # A reload after the move would list the old address, which the profile still has, as that of a peer.
        wait_until(lambda: re.search("reloaded changed files.*additional.crt", self.first.log), "the node has loaded its certificates")

        # A scan is not due.
        self.move(self.first, "192.168.1.78")
        self.till.run("echo 999999999 600 >/run/edgenode-refresh.scan")
        self.refresh(check=False)
        self.assertEqual(self.relay_nodes(), ["192.168.1.11"])
        self.till.run(f"echo 192.168.1.78 {os.uname().nodename} >>/etc/hosts")
        self.assertEqual((self.refresh(), self.relay_nodes()), ("ok", ["192.168.1.78"]))
        for client in "docker", "containerd", "go":
            self.pull(client, name)

    def test_the_machine_of_a_node_uses_loopback_with_and_without_a_relay(self):
        self.open_shop("go")
        own = self.join("oslo-2", self.till)
        self.assertIn(self.till.address, own.client_command)
        self.till.run("systemd-run -q --unit other --socket-property ListenStream=127.0.0.1:4898 true")
        self.assertIn("the relay on port 4898 did not work", self.till.run(f"{own.client_command} | sh"))
        self.assertEqual(self.till.run(f"test ! -e {RELAY} && go env GOPROXY").partition("|https://proxy.golang.org")[0], f"https://127.0.0.1:4890|https://{self.first.place.address}:4890")
        self.till.run("systemctl stop other.socket")
        self.configure_till(own)
        self.assertEqual(self.relay_nodes(), ["127.0.0.1", self.first.place.address])

    def test_the_proxy_is_removed_once_dockerd_is_gone(self):
        self.open_shop("dockerd", "containerd")
        self.configure_till(self.first)
        self.assertIn(":4899", self.till.run("ss -Hltn"))
        self.till.run("systemctl stop docker docker.socket && rm -r $(command -v dockerd) /etc/docker")
        self.configure_till(self.first)
        self.assertNotIn(":4899", self.till.run("ss -Hltn"))

    def test_the_relay_keeps_the_earlier_proxy_of_dockerd(self):
        self.open_shop("dockerd", "containerd")
        self.till.put("proxy.sh", b"sed -u '/^\\r$/q' >>/tmp/proxied; printf 'HTTP/1.1 403 No\\r\\n\\r\\n'")
        self.till.run("""
            systemd-run -q systemd-socket-activate -l 127.0.0.1:3128 --accept --inetd sh /tmp/proxy.sh
            mkdir -p /etc/systemd/system/docker.service.d
            printf '[Service]\\nEnvironment=HTTPS_PROXY=http://user:secret@127.0.0.1:3128 NO_PROXY=.corp.example,quay.io\\n' >/etc/systemd/system/docker.service.d/proxy.conf
            systemctl daemon-reload && systemctl restart docker""")
        self.configure_till(self.first)
        self.pull("docker")
        self.till.run("! docker pull other.example/app && ! docker pull direct.corp.example/app")
        proxied = self.till.get("proxied").decode()
        self.assertEqual(set(re.findall(r"CONNECT (\S+)", proxied)), {"other.example:443"})
        self.assertIn("Proxy-Authorization: Basic dXNlcjpzZWNyZXQ=", proxied)
        self.assertEqual(self.till.run(f"stat -c %a {RELAY}/earlier-proxy"), "600\n")

        # Another user gets no tunnel, also if its socket is closed before the relay looks for it.
        kiosk = "setpriv --reuid=1500 --regid=1500 --clear-groups"
        self.assertIn("403", self.till.run(f"! {kiosk} curl -sS -x http://127.0.0.1:4899 https://kiosk.example"))
        self.till.run(f"""{kiosk} bash -c 'printf "CONNECT kiosk.example:443 HTTP/1.1\\r\\n\\r\\n" >/dev/tcp/127.0.0.1/4899'""")
        self.till.run("! docker pull other.example/app")
        self.assertNotIn("kiosk", self.till.get("proxied").decode())

        # Without the docker command, uninstall does not restart dockerd, as with running containers.
        self.till.run("mv /usr/bin/docker . && curl -fsS https://localhost:4898/client-config/uninstall | sh && ! ./docker pull later.example/app")
        self.assertIn("CONNECT later.example:443", self.till.get("proxied").decode())
        self.assertEqual(self.till.run("find /etc -name '*edgenode*'"), "")


@needs_root
@needs_tools("systemd-root/.stamp", "go/1.27.3")
class Trust(ShopScenario):
    def installed_authority(self):
        return self.till.run("cat /etc/edgenode-ca/*.crt")

    def reissue(self):
        """Returns the site's CA, which now permits another name."""
        self.hq.command("site", "set", "oslo", "--certificate-name", "cache.oslo.example")
        earlier = self.installed_authority()

        def served():
            self.first.command("tls", "init")
            # Each run rewrites the certificate, and the node loads it by itself only once it has stopped changing.
            self.first.command("reload")
            return self.till.run("curl -fsSk https://localhost:4898/client-config/ca.crt").replace(earlier, "")

        return wait_until(served, "the CA is reissued")

    def steal(self, node, *files):
        """Replaces a node with a server that has its key, or the one in `files`. Returns the directory of its answers."""
        node.stop()
        folder = self.node().folder
        files = files or [data(node) / "site/tls" / name for name in ("node.crt", "node.key")]
        with open(folder / "log", "w") as log:
            node.process = WatchedProcess(["nsenter", "-t", node.place.pid, "-n", sys.executable, "-c", STOLEN_NODE, folder, *files], log)
        wait_until(lambda: "ready" in (folder / "log").read_text(), "the server listens", 30)
        return folder

    def test_a_reissued_ca_is_installed(self):
        self.open_shop("podman", "go")
        self.configure_till(self.first)
        earlier, reissued = self.installed_authority(), self.reissue()
        wait_until(lambda: self.refresh(check=False) and self.installed_authority() == reissued, "the till has the CA")
        self.assertEqual(self.till.run("cat /usr/local/share/ca-certificates/edgenode-*"), reissued)
        self.pull("podman")
        self.pull("go")

        # A node that still has the earlier CA does not undo this.
        answers = self.steal(self.first)
        (answers / "refresh").write_text(refresh_data(*(f"site-ca {line}" for line in earlier.splitlines()[1:-1])))
        self.assertEqual((self.refresh(), self.installed_authority()), ("ok", reissued))

    def test_a_reissued_shared_ca_is_not_installed(self):
        self.open_shop("podman", authority="shared")
        self.configure_till(self.first)
        earlier = self.installed_authority()
        self.reissue()
        wait_until(lambda: self.refresh(check=False) and "shared CA has changed" in self.hq.command("fleet").stdout, "the head office shows it", 60)
        self.assertEqual(self.installed_authority(), earlier)

    def test_the_capabilities_in_hosts_toml_follow_the_nodes(self):
        self.open_shop("containerd")
        self.configure_till(self.first)

        def capabilities():
            file = tomllib.loads(self.till.run("cat /etc/containerd/certs.d/quay.io/hosts.toml"))
            return [",".join(table["capabilities"]) for table in (file, *file["host"].values())]

        self.assertEqual(capabilities(), ["pull,resolve,push", "pull,resolve"])
        self.assertEqual(self.refresh(), "ok")
        self.assertNotIn("set up again", self.first.command("status", check=False).stdout)
        answers = self.steal(self.first)
        later = ["pull,resolve,push,referrers", "pull,resolve,referrers"]
        (answers / "refresh").write_text(refresh_data("registry https quay.io", f"server-capabilities {later[0]}", f"node-capabilities {later[1]}"))
        self.assertEqual((self.refresh(), capabilities()), ("ok", later))
        # A node of release 0.5.0 sends none.
        (answers / "refresh").write_text(FIXTURE.read_text().partition("site-ca")[0].replace("node 192.168.1.13\n", "") + "end\n")
        self.assertEqual((self.refresh(), capabilities()), ("ok", ["pull,resolve,push", "pull,resolve"]))

    def test_a_rollouts_registry_without_a_mirror_is_reported(self):
        self.open_shop("podman")
        self.till.run("mkdir /etc/containers/registries.d && cat >/etc/containers/registries.d/own.yaml", "docker:\n  quay.io:\n    lookaside: https://quay.io/s\n")
        self.configure_till(self.first)
        answers = self.steal(self.first)
        (answers / "refresh").write_text(refresh_data("registry https quay.io"))
        self.assertEqual(self.refresh(), "ok")
        (answers / "refresh").write_text(refresh_data("registry https quay.io", "needed quay.io"))
        self.assertIn("for podman, quay.io is not pulled through the node", self.refresh(check=False))

    def test_a_stolen_node_can_send_only_valid_data(self):
        self.open_shop("podman", "containerd", "go")
        second = self.join("oslo-2")
        self.configure_till(second)
        self.first.stop()
        answers = self.steal(second)

        def settings():
            return [line for line in self.files().splitlines() if "/result " not in line]

        # A node of release 0.4.0 has no data.
        before = settings()
        self.assertEqual((self.refresh(), settings()), ("ok", before))
        for text in [*map(refresh_data, INVALID_LINES[:6]), "touch /tmp/owned\n", refresh_data("go a\0.example", "registry https a\0"), "x" * 5_000_000]:
            (answers / "refresh").write_text(text)
            self.assertIn("a node sent refresh data with", self.refresh(check=False))
            self.assertEqual(settings(), before)
        self.assertRegex((answers / "log").read_text(), r"\?client=[0-9a-f]{32}&name=till&platform=linux/\w+&refresh=yes&applied=a.{1,3}node")

        # This CA has the site's key and no name constraints, but another key has signed it.
        earlier = self.installed_authority()
        forged = self.till.run("""
            openssl ecparam -name prime256v1 -genkey -out thief.key
            openssl req -x509 -key thief.key -subj /CN=localhost -addext subjectAltName=DNS:localhost -out thief.crt
            openssl x509 -in /etc/edgenode-ca/*.crt -noout -pubkey >site.pub
            echo basicConstraints=critical,CA:TRUE >extensions
            openssl x509 -in /etc/edgenode-ca/*.crt -clrext -extfile extensions -key thief.key -force_pubkey site.pub""")
        for pem in forged, self.till.get("thief.crt").decode():
            (answers / "refresh").write_text(refresh_data("go *", "registry https new.example", *(f"site-ca {line}" for line in pem.splitlines()[1:-1])))
            self.assertEqual((self.refresh(), self.installed_authority()), ("ok", earlier))
        self.assertEqual(self.till.run("go env GONOSUMDB; ls /etc/containerd/certs.d/*/hosts.toml | cut -d / -f 5; test ! -e owned").split(), ["_default", "new.example"])

        # A server with another certificate, such as a 0.4.0 node at this kind of site, is removed from the relay.
        self.first.start()
        self.till.run(f"echo {self.first.place.address}:4890 >>{RELAY}/nodes")
        self.steal(second, *(f"/proc/{self.till.pid}/root/tmp/thief.{suffix}" for suffix in ("crt", "key")))
        self.assertEqual((self.refresh(), self.relay_nodes()), ("ok", [self.first.place.address]))
        self.pull("podman")
