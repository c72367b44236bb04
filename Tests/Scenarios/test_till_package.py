"""The package on a till with systemd and docker: its sockets, dead DNS, upgrades and removal (docs/client-nodes.md)."""

import re
import sys
import time
import unittest
from contextlib import contextmanager
from pathlib import Path

from harness import PROGRAM, ROOT, wait_until
from machines import Machine, build_package, check_out
from networks import Network, ShopNetwork
from registry_machine import start_registry
from requirements import LATEST, needs_latest, needs_root, needs_tools

REGISTRY, LATER = "registry.corp.example", "later.corp.example"
RELEASE, OTHER = f"{REGISTRY}/retail/pos:1", f"{REGISTRY}/it/backup:1"
RESOLVED = (ROOT / ".cache/resolved/bookworm").resolve()
DOCKERD = "systemctl show --property MainPID docker"
START_CONTAINER = """
mkdir -p image && cp -L --parents /bin/sleep $(ldd /bin/sleep | grep -o '/lib[^ ]*') image
tar -C image -c . | docker import - sleeper && docker run -d --init=false --stop-signal KILL --network none sleeper /bin/sleep 9000
"""
# Everything that edgenode may change for a client. The package's user stays.
SETTINGS = """
find /etc/{docker,containerd,containers,systemd/system,hosts,ssl/certs} /usr/local/share /etc/edgenode* /var/lib/edgenode* \\
    /usr/lib/edgenode /run/edgenode-{client,proxy.nodes} /run/systemd/system -type f -exec md5sum {} + \\
    -o \\( -type l -o -path '*edgenode*' \\) -print 2>/dev/null | sort || true
"""
# A machine with podman has entries for unused registries only after a pull, which a runner announces like this.
HOSTS_AT_A_PULL = "cat /run/edgenode-hosts/pull /etc/hosts"
PULLS = {
    "docker": "docker rmi -f {0} >/dev/null 2>&1; docker pull -q {0}",
    "podman": "podman --storage-driver vfs pull -q {0}",
    "containerd": "ctr content fetch --hosts-dir /etc/containerd/certs.d {0}",
}


@needs_root
@needs_tools("systemd-root/.stamp", "clients/usr/bin/docker-registry")
class Shop(unittest.TestCase):
    """One machine on the WAN is the head office, the DNS server and the company's registry."""

    maxDiff = None

    def setUp(self):
        shared = [Path(PROGRAM).resolve().parent]
        wan = Network(self, "198.51.100")
        self.office = office = Machine(self, "hq", shared)
        wan.attach(office)
        self.shop = ShopNetwork(self, wan)
        self.node, self.till = Machine(self, "oslo", shared), Machine(self, "till", [RESOLVED] if RESOLVED.exists() else [])
        for machine in self.node, self.till:
            self.shop.attach(machine)
        for machine in office, self.node, self.till:
            machine.run(f"echo nameserver {office.address} >/etc/resolv.conf")
        self.set_registry_address(office.address)
        start_registry(office, "0.0.0.0", [REGISTRY, LATER], [office, self.till])
        # The other two commands create files at their first use.
        self.till.run("systemctl start docker && update-ca-certificates && podman --storage-driver vfs images")
        for image in RELEASE, OTHER, f"{LATER}/retail/base:1":
            self.till.run(f"echo {image} >name && tar -c name | docker import - {image} && docker push {image} && docker rmi {image}")

        office.install_program()
        office.run("edgenode setup --name hq.corp.example --site-scope rollouts")
        self.node.install_program()
        self.join_output = self.node.run(re.search(r"echo \S+ \| sudo edgenode join -", office.run("edgenode site add shop-oslo"))[0])
        self.roll_out("pos", RELEASE)
        self.join = re.search(r"echo \S+ \| sudo edgenode join -", office.run("edgenode site token shop-oslo --client"))[0]
        self.original = self.till.run(SETTINGS)
        self.till.put("edgenode.deb", build_package(self).read_bytes())
        self.till.run("dpkg -i edgenode.deb")

    def set_registry_address(self, address):
        self.office.run(f"""
            systemctl stop dns 2>/dev/null || true
            systemd-run --collect --unit dns dnsmasq -k --no-resolv --no-hosts --local=/#/ \\
                --host-record=hq.corp.example,{self.office.address} --host-record={REGISTRY},{LATER},{address}""")

    def roll_out(self, name, image):
        self.office.put("compose.yaml", f"services:\n  app:\n    image: {image}\n".encode())
        self.office.run(f"""
            printf '[[registry.upstream]]\\nname = "{image.partition("/")[0]}"\\n' >/etc/edgenode/conf.d/{name}.toml && edgenode reload
            edgenode rollout create {name} --from compose.yaml --to 'shop-*' && edgenode rollout wait {name} --timeout 4m""")

    def pull(self, image, client="docker"):
        """Returns the seconds that the pull has taken."""
        start = time.monotonic()
        self.till.run(PULLS[client].format(image))
        return time.monotonic() - start

    def hosts_entry(self):
        return re.findall(rf"(?m)^(\S+) {REGISTRY}\b", self.till.run("cat /etc/hosts"))

    def wait_for_address(self):
        saved = "cat /var/lib/edgenode-hosts/addresses.json"
        wait_until(lambda: REGISTRY in self.till.run(saved, check=False), "the till knows the registry's address")
        # dockerd caches /etc/hosts for five seconds, and may have read it before the address was known.
        time.sleep(6)

    @contextmanager
    def dead_link(self):
        self.shop.cut_link()
        yield
        self.shop.restore_link()

    def assert_nothing_is_left(self):
        wait_until(lambda: not self.till.run("systemctl list-units --no-legend 'edgenode*'; ss -Hltn 'sport = :4899'"), "the units end")
        self.assertEqual(self.till.run(SETTINGS), self.original)


class Lifetime(Shop):
    def test_from_the_script_to_the_purge_dockerd_never_restarts(self):
        till = self.till
        till.run(re.search(r"curl .*\| sudo sh", self.node.run("edgenode tls show"))[0] + START_CONTAINER)
        dockerd = till.run(DOCKERD)
        self.replace_the_relay()
        self.take_the_node_away()
        self.upgrade_to_a_broken_program()

        with self.dead_link():
            till.run("dpkg --purge edgenode")
        self.pull(OTHER)
        self.assertEqual(till.run(DOCKERD), dockerd)
        till.run("systemctl restart docker")
        self.assert_nothing_is_left()
        self.pull(OTHER)

    def replace_the_relay(self):
        till = self.till
        till.run("cp /etc/edgenode-ca/*.crt site.crt; systemctl stop edgenode-refresh.timer")
        before = till.run(SETTINGS)
        self.assertIn("would undo the client script's settings", till.run(self.join + " --dry-run"))
        self.assertEqual(till.run(SETTINGS), before)
        self.assertIn(f"checked: docker pulls {REGISTRY} from the node", till.run(self.join))
        self.assertNotRegex(till.run(SETTINGS + "systemctl list-units --no-legend 'edgenode-re*'"), r"edgenode-re|edgenode-ca|ca-certificates/edgenode")
        till.run("curl -fsS --cacert site.crt https://localhost:4898/readyz")
        self.assertIn("403", till.run(f"sudo -u nobody curl -sS -x http://127.0.0.1:4899 https://{REGISTRY}/v2/", check=False))
        self.assertIn("nothing was changed", till.run("edgenode clients configure"))
        self.pull(OTHER)

    def take_the_node_away(self):
        till = self.till
        for fault, repair in (
            ("systemctl kill --signal STOP edgenode", "systemctl kill --signal CONT edgenode"),
            ("systemctl stop 'edgenode*'", "systemctl start edgenode edgenode-clients.path"),
        ):
            till.run(fault)
            wait_until(lambda: till.run("systemctl is-active edgenode-proxy.socket", check=False) == "active\n", "the socket listens")
            self.pull(OTHER)
            self.pull(OTHER, "podman")
            till.run(repair)
        for _ in range(8):
            till.run("curl -sS -o /dev/null http://127.0.0.1:4898/v2/ && systemctl kill --signal KILL edgenode-proxy.service && sleep 0.2")
        self.pull(OTHER)

    def upgrade_to_a_broken_program(self):
        self.till.run("""
            dpkg-deb -R edgenode.deb tree && printf '#!/bin/sh\\nexit 1\\n' >tree/usr/bin/edgenode && dpkg-deb -Znone -b tree broken.deb
            dpkg -i broken.deb && dpkg -i broken.deb && systemctl stop edgenode edgenode-proxy.service""")
        self.pull(OTHER)
        self.assertNotIn("edgenode", self.till.run("cat /etc/hosts"))


class OwnProxy(Shop):
    def test_dockerd_keeps_its_proxy_and_builds_from_a_later_registry(self):
        till = self.till
        drop_in = "/etc/systemd/system/docker.service.d/proxy.conf"
        variables = 'Environment="HTTPS_PROXY=http://shop:pa$$word@127.0.0.1:%s" NO_PROXY=.corp.example'
        change_proxy = f"mkdir -p {Path(drop_in).parent} && cat >{drop_in} && systemctl daemon-reload && systemctl restart docker"
        till.run(change_proxy, f"[Service]\n{variables % 3128}\n")
        till.run(self.join)
        self.pull(OTHER)
        self.assertIn("the proxy 127.0.0.1:3128", till.run("docker pull outside.example/app", check=False))
        self.assertEqual(till.run("sudo -u edgenode grep -rls --exclude proxy.conf 'pa$$word' /etc /var/lib/edgenode*", check=False), "")
        till.run(change_proxy, f"[Service]\n{variables % 3129}\n")
        wait_until(lambda: "127.0.0.1:3129" in till.run("docker pull outside.example/app", check=False), "the new proxy applies")

        self.roll_out("base", f"{LATER}/retail/base:1")
        wait_until(lambda: LATER in till.run("cat /var/lib/edgenode-hosts/addresses.json"), "the till learns of the registry")
        till.run("systemctl restart docker")
        with self.dead_link():
            till.run(f"mkdir context && printf 'FROM {LATER}/retail/base:1\\nCOPY Dockerfile /\\n' >context/Dockerfile")
            till.run("DOCKER_BUILDKIT=1 docker build context")

        till.run("edgenode clients restore")
        self.assertIn("earlier proxy", till.run("docker pull outside.example/app", check=False))
        self.assertNotIn("restart dockerd", till.run("edgenode clients configure"))
        self.pull(OTHER)


@needs_tools("resolved/bookworm/.stamp")
class DeadDNS(Shop):
    def test_cached_images_do_not_wait_and_moved_registries_are_followed(self):
        till = self.till
        till.run(f"printf 'nameserver {self.office.address}\\nnameserver 198.51.100.99\\nsearch corp.example\\n' >/etc/resolv.conf")
        till.run(self.join)
        self.check_resolver("two servers", "198.51.100.54")

        till.run(f"""
            cp -r {RESOLVED}/{{etc,usr}} / && cp -r {RESOLVED}/lib /usr && systemd-sysusers && systemctl reload dbus
            printf '[Resolve]\\nDNS={self.office.address}\\n' >/etc/systemd/resolved.conf
            ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf && systemctl daemon-reload && systemctl start systemd-resolved
            sed -i 's/^hosts:.*/hosts: files resolve [!UNAVAIL=return] dns/' /etc/nsswitch.conf && systemctl restart docker""")
        self.check_resolver("systemd-resolved", "198.51.100.55")

        till.run(f"echo 192.0.2.7 {REGISTRY} >>/etc/hosts")
        with self.dead_link():
            wait_until(lambda: "quay.io" in till.run(HOSTS_AT_A_PULL), "the till notices the outage")
            self.assertEqual(self.hosts_entry(), ["192.0.2.7"])
        till.run("systemctl mask --now edgenode-hosts && edgenode clients configure")
        self.assertNotIn("edgenode", till.run("cat /etc/hosts"))

    def check_resolver(self, resolver, new_address):
        till = self.till
        self.wait_for_address()
        with self.dead_link():
            self.assert_quick(f"{resolver}, right after the link has died")
            # As after a boot, only the disk knows the addresses.
            till.run("systemctl stop edgenode")
            wait_until(lambda: not self.hosts_entry(), "the entries go with the service")
            till.run("systemctl stop docker && systemctl start edgenode docker")
            self.assert_quick(f"{resolver}, after a restart")
            self.office.run(f"ip address add {new_address}/24 dev eth0")
            self.set_registry_address(new_address)
            wait_until(lambda: "quay.io" in till.run(HOSTS_AT_A_PULL), "the built-in registries get entries")

        start = time.monotonic()
        wait_until(lambda: not self.hosts_entry() and "quay.io" not in till.run("cat /etc/hosts"), "the entries go")
        seconds = time.monotonic() - start
        print(f"{resolver}, until the entries have gone: {seconds:.1f}", file=sys.stderr)
        self.assertLess(seconds, 15)
        wait_until(lambda: new_address in till.run(f"getent hosts {REGISTRY}"), "programs follow the DNS", seconds=15)
        self.pull(OTHER)

    def assert_quick(self, situation):
        seconds = {client: round(self.pull(RELEASE, client), 1) for client in PULLS}
        print(f"{situation}: {seconds}", file=sys.stderr)
        self.assertLess(max(seconds.values()), 5, f"{situation}: {seconds}")


@needs_latest
class Downgrade(Shop):
    def test_release_050_restores_the_clients_until_the_next_upgrade(self):
        till = self.till
        till.run(self.join + START_CONTAINER)
        dockerd = till.run(DOCKERD)
        till.put("old.deb", build_package(self, check_out(self, "508b56a8"), LATEST).read_bytes())
        self.assertIn("their settings are restored", till.run("dpkg -i old.deb"))
        self.assertEqual(till.run("grep -rl 127.0.0.1:489 /etc", check=False), "")
        self.pull(OTHER)

        till.run("dpkg -i edgenode.deb")
        self.assertEqual(till.run(DOCKERD), dockerd)
        self.wait_for_address()
        with self.dead_link():
            self.pull(RELEASE)
