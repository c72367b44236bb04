"""After the client script, a till still works when the DNS, the relay or the nodes fail (docs/clients.md)."""

import json
import re
import subprocess

from harness import wait_until
from internet import Internet
from requirements import needs_root, needs_tools
from test_registry_tunnel import HEAD_OFFICE, OTHER, TunnelScenario
from test_site_relay import RELAY, ShopScenario

COMPANY, LATER = "registry.corp.example", "later.corp.example"
UNUSED_ADDRESS = "192.168.1.201"


def upstreams(*names):
    return "".join(f'[[registry.upstream]]\nname = "{name}"\n' for name in names)


@needs_root
@needs_tools("systemd-root/.stamp", "go/1.27.3")
class Outages(ShopScenario):
    def connect_internet(self):
        """Gives the till two DNS servers and a search domain, with the resolver's default timeouts."""
        modules = {f"example.com/{name}@v1.0.0": {"go.mod": f"module example.com/{name}\n"} for name in ("a", "b")}
        self.internet = Internet(self, self.lan, modules)
        self.till.run("cat >/etc/resolv.conf", f"nameserver {self.internet.address}\nnameserver 198.51.100.52\nsearch corp.example\n")
        self.till.run("cat >/usr/local/share/ca-certificates/internet.crt", self.internet.certificate)

    def nft(self, commands):
        return subprocess.check_output(["nsenter", "-t", self.till.pid, "-n", "/usr/sbin/nft", commands], text=True)

    def drop_dns(self):
        """Drops the answers, and counts the queries."""
        self.nft("""add table ip dns
            add chain ip dns in { type filter hook input priority 0; }; add rule ip dns in iifname eth0 udp sport 53 drop
            add chain ip dns out { type filter hook output priority 0; }; add rule ip dns out oifname eth0 udp dport 53 counter""")

    def queries(self):
        return int(re.search(r"packets (\d+)", self.nft("list chain ip dns out"))[1])

    def wait_for_refresh(self):
        wait_until(lambda: "activating" not in self.till.run("systemctl is-active edgenode-refresh", check=False), "the refresh ends")

    def run_timer(self):
        last = "cat /run/edgenode-refresh.trigger"
        earlier = self.till.run(f"{last} && systemctl start edgenode-refresh.timer")
        wait_until(lambda: self.till.run(last) not in (earlier, ""), "the timer fires")
        self.wait_for_refresh()
        self.till.run("systemctl stop edgenode-refresh.timer")

    def addresses(self, name):
        return [line.split()[0] for line in self.till.run("cat /etc/hosts").splitlines() if name in line.split()]

    def test_no_pull_waits_for_the_dns_and_a_moved_registry_is_followed(self):
        self.open_shop("dockerd", "containerd", "podman")
        self.extend_head_office(upstreams(COMPANY, LATER))
        self.connect_internet()
        self.internet.names[COMPANY] = UNUSED_ADDRESS
        hosts = self.till.run("cat /etc/hosts")
        self.configure_till(self.first)
        self.refresh_until(f"grep -q {COMPANY} /etc/hosts")
        self.assertEqual([self.addresses(name) for name in (COMPANY, LATER, "quay.io")], [[UNUSED_ADDRESS], ["255.255.255.255"], []])

        # A failed connection of the relay starts a refresh, and then reaches the new address.
        self.internet.names |= dict.fromkeys((COMPANY, LATER), self.internet.address)
        self.first.stop()
        self.assertIn("404", self.till.run(f"curl -sk -m 60 -x 127.0.0.1:4899 -o /dev/null -w '%{{http_code}}' https://{COMPANY}/v2/app/manifests/1"))
        self.assertEqual([self.addresses(name) for name in (COMPANY, LATER)], [[self.internet.address]] * 2)
        self.first.start()
        self.wait_for_refresh()

        # The timer does not ask again for a while.
        self.internet.names[COMPANY] = UNUSED_ADDRESS
        self.till.run("touch /run/edgenode-refresh.dns")
        self.run_timer()
        self.assertEqual(self.addresses(COMPANY), [self.internet.address])
        self.till.run("touch -d '11 minutes ago' /run/edgenode-refresh.dns")
        self.run_timer()
        self.assertEqual(self.addresses(COMPANY), [UNUSED_ADDRESS])

        self.drop_dns()
        for step in "true", "systemctl start edgenode-refresh && systemctl restart docker":
            self.till.run(step)
            for client, registry in ("docker", COMPANY), ("docker", "docker.io"), ("podman", COMPANY), ("containerd", COMPANY):
                earlier = self.queries()
                self.pull(client, registry)
                self.assertEqual(self.queries(), earlier, client)
        self.assertGreater(self.queries(), 0)
        self.assertEqual(self.addresses(COMPANY), [UNUSED_ADDRESS])

        own = f"192.168.1.202 {COMPANY}\n"
        self.till.run("cat >>/etc/hosts && systemctl start edgenode-refresh", own)
        self.assertEqual(self.addresses(COMPANY), ["192.168.1.202"])
        self.first.stop()
        self.till.run("sh /var/lib/edgenode-client/uninstall.sh")
        self.assertEqual(self.till.run("cat /etc/hosts; find /etc /var/lib -maxdepth 4 -name '*edgenode*'"), hosts + own)

    def test_sockets_builds_and_own_settings(self):
        self.open_shop("dockerd", "containerd", "podman")
        till = self.till
        policy = {"default": [{"type": "reject"}], "transports": {"docker": {"quay.io": [{"type": "sigstoreSigned", "keyPath": "/dev/null"}]}}}
        till.run("cat >/etc/containers/policy.json", json.dumps(policy))
        till.run("mkdir /etc/containers/registries.d && cat >/etc/containers/registries.d/own.yaml", "docker:\n  quay.io:\n    use-sigstore-attachments: true\n")
        till.run("mkdir -p /run/user/1000 && touch /run/user/1000/docker.sock")
        output = self.configure_till(self.first)
        self.assertIn("and its policy rejects the unsigned test image", output)
        self.assertIn("note: rootless docker (/run/user/1000/docker.sock) is not configured", output)
        debug = till.run("podman --log-level debug --storage-driver vfs pull quay.io/edgenode--builtin/check:1", check=False)
        self.assertIn("Looking for sigstore attachments in localhost:4898/quay.io", debug)

        with self.subTest("a build uses a registry that the site has learned since dockerd started"):
            self.extend_head_office(upstreams(LATER))
            self.refresh_until(f"test -e /etc/docker/certs.d/{LATER}/edgenode.crt")
            till.run("mkdir context && cat >context/Dockerfile && DOCKER_BUILDKIT=1 docker build context", f"FROM {LATER}/edgenode--builtin/check:1\n")

        with self.subTest("the refresh follows the machine's own settings"):
            till.run(f"printf '  {LATER}:\\n    lookaside: https://{LATER}/signatures\\n' >>/etc/containers/registries.d/own.yaml")
            till.run(f"touch /etc/docker/certs.d/{LATER}/client.cert")
            self.assertEqual(self.refresh(), "ok")
            till.run(f"! grep -q 'prefix.*{LATER}' /etc/containers/registries.conf.d/edgenode.conf && ! grep -q {LATER} {RELAY}/tunnels")

        with self.subTest("a stopped socket is started, or else reported"):
            till.run("systemctl stop edgenode-relay.socket edgenode-relay-proxy.socket")
            self.assertEqual(self.refresh(), "ok")
            self.pull("docker")
            self.pull("containerd")
            till.run("systemctl stop edgenode-relay-proxy.socket && systemd-run -q --unit other --socket-property ListenStream=127.0.0.1:4899 true")
            self.refresh(check=False)
            wait_until(lambda: "edgenode-relay-proxy.socket does not start" in self.first.command("status", check=False).stdout, "the node reports it")
            till.run("systemctl stop other.socket")
            self.assertEqual(self.refresh(), "ok")

        with self.subTest("the snap"):
            till.run(f"rm /etc/docker/certs.d/{LATER}/client.cert")
            till.run("mkdir -p /snap/bin && touch /snap/bin/docker")
            self.assertRegex(till.run(f"{self.first.client_command} | sh || echo status $?"), r"(?s)the docker snap is not configured.*status 73")

        with self.subTest("only settings"):
            till.run("rm /snap/bin/docker && sh /var/lib/edgenode-client/uninstall.sh")
            self.assertIn("checked: docker pulls docker.io", till.run(f"{self.first.client_command}?settings-only=yes | sh"))
            self.assertEqual(till.run("find /etc/systemd /run/systemd -name '*edgenode*'; docker info --format '{{.HTTPSProxy}}'").strip(), "")

    def test_go_falls_back_to_a_public_proxy_only_without_private_modules(self):
        self.open_shop("go")
        self.connect_internet()
        self.till.run("useradd -m ann && su ann -c 'go env -w GOPROXY=goproxy.cn,https://own.test'")
        self.configure_till(self.first)
        self.first.stop()
        self.till.run("GONOSUMDB=example.com go mod download example.com/a@v1.0.0")
        self.first.start()

        self.wait_for_refresh()
        self.host_modules("git.example/Team")
        self.refresh_until("go env GONOSUMDB | grep -q git.example")
        settings = "go env GOPROXY; su ann -c 'go env GOPROXY'; sed -n 's/^GOPROXY=//p' /etc/skel/.config/go/env"
        expected = [f"https://localhost:4898|{rest}" for rest in ("direct", "https://own.test", "direct")]
        self.assertEqual(self.till.run(settings).split(), expected)
        self.configure_till(self.first)
        self.assertEqual(self.till.run(settings).split(), expected)
        self.first.stop()
        self.till.run("! go mod download git.example/Team/lib@v1.0.0")
        self.assertEqual([path for _, path, _ in self.internet.requests if not path.startswith("/example.com/")], [])


@needs_root
@needs_tools("systemd-root/.stamp", "go/1.27.3")
class LaterPatterns(ShopScenario):
    def test_a_pattern_that_gonosumdb_does_not_get_removes_the_public_proxy(self):
        self.open_shop("go")
        self.configure_till(self.first)
        settings = "go env GOPROXY; sed -n 's/^GOPROXY=//p' /etc/skel/.config/go/env"
        self.assertEqual(self.till.run(settings).split(), ["https://localhost:4898|https://proxy.golang.org,direct"] * 2)
        self.first.stop()
        rule = '[[access.rule]]\ncontent = "*"\nwho = "network:192.168.1.0/24"\ngrant = "private"\n'
        self.first.configure(self.first.text + rule + '[go]\nprivate = ["re:code[.]test/.*", "git*.corp.example", "*.corp"]\n')
        self.first.start()
        self.assertIn("\ngo *.corp\n", self.till.run("curl -fsS https://localhost:4898/client-config/refresh"))
        self.assertEqual(self.refresh(), "ok")
        self.assertEqual(self.till.run(settings + "; go env GONOSUMDB").split(), ["https://localhost:4898|direct"] * 2)


class RefreshData(TunnelScenario):
    def test_it_names_the_registries_of_rollouts(self):
        self.open_shop()
        lines = self.shop.ask("GET", "/client-config/refresh").body.decode().splitlines()
        self.assertCountEqual([line for line in lines if line.startswith("needed ")], [f"needed {HEAD_OFFICE}", f"needed {OTHER}"])
