"""The registries' entries in /etc/hosts (docs/reference/client-nodes.md)."""

import json
import os
import re
import unittest
from pathlib import Path

from harness import PROGRAM, ROOT, wait_until
from internet import Internet, serve_dns
from machines import Machine
from networks import Network, ShopNetwork
from requirements import V060, needs_root, needs_tools, needs_v060
from site_cache import MODULES
from wan import Host

OWN, USED, UNUSED = "registry.corp.example", "ghcr.io", "quay.io"
IMAGE = "library/app:1"
MARK = "# kept by edgenode-hosts.service"
MOVED = "198.51.100.200"
FIXTURE = ROOT / "Tests/Data/releases/outage-hosts"
# A program that waits for the DNS then outlasts the limit of `pull`, however busy the machine is.
PATIENT = "echo 'options timeout:30 attempts:5' >>/etc/resolv.conf"


@needs_root
@needs_tools("systemd-root/.stamp")
class Office(unittest.TestCase):
    """The DNS server and the registries are behind a router."""

    def setUp(self) -> None:
        wan = Network(self, "198.51.100")
        self.internet = Internet(self, wan, MODULES, [OWN, USED, UNUSED, "docker.io"])
        self.internet.add_image("app:1", layer_count=1)
        self.lan = ShopNetwork(self, wan)
        self.queries: list[str] = []
        self.dns = Host(self, wan)
        with self.dns.inside():
            serve_dns(self, self.dns.address, self.answer)

    def answer(self, name: str) -> str | None:
        self.queries.append(name)
        address: str | None = self.internet.names.get(name)
        return address

    def machine(self, name: str, program: str | None = None) -> Machine:
        machine = Machine(self, name, [Path(path).resolve().parent for path in (PROGRAM, program) if path])
        self.lan.attach(machine)
        machine.install_program()
        if program:
            machine.run(f"mount --bind {Path(program).resolve()} /usr/bin/edgenode")
        machine.run(f"echo nameserver {self.dns.address} >/etc/resolv.conf")
        machine.run("cat >>/etc/ssl/certs/ca-certificates.crt", self.internet.certificate)
        machine.run("cat >/etc/edgenode/cluster.toml", f'[store]\nreserved_free = "10 MiB"\n[[registry.upstream]]\nname = "{OWN}"\n')
        return machine

    def silence_dns(self) -> None:
        self.lan.run("nft add rule ip shop link udp dport 53 drop")

    def pull(self, machine: Machine, registry: str) -> None:
        machine.run(f"timeout 28 docker pull -q {registry}/{IMAGE} && docker rmi {registry}/{IMAGE}")

    def pull_through_the_api(self, machine: Machine, registry: str) -> None:
        url = f"http://docker/images/create?fromImage={registry}/{IMAGE}"
        self.assertIn("Downloaded newer image", machine.run(f"curl -fsS -m 28 -X POST --unix-socket /run/docker.sock '{url}'"))
        machine.run(f"docker rmi {registry}/{IMAGE}")

    def entries(self, machine: Machine, path: str = "/etc/hosts") -> dict[str, str]:
        """Leaves out docker.io, whose entry stays."""
        lines = re.findall(rf"(?m)^(\S+) (\S+) {MARK}$", machine.run(f"cat {path}"))
        return {name: address for address, name in lines if name != "docker.io"}


class OneMachine(Office):
    def test_entries_exist_only_while_docker_needs_them(self) -> None:
        self.pc = pc = self.machine("pc")
        pc.run("systemctl start docker && edgenode clients configure")
        for registry in OWN, USED:
            self.pull(pc, registry)
        self.programs_follow_the_dns()
        self.pulls_do_not_wait()
        self.entries_end_with_the_outage()

    def programs_follow_the_dns(self) -> None:
        pc, names = self.pc, self.internet.names
        wait_until(lambda: not self.entries(pc), "the entries end with the pull")
        self.queries.clear()
        pc.run("for _ in $(seq 20); do getent hosts localhost; docker ps; sleep 0.1; done")
        self.assertEqual([name for name in self.queries if name in (OWN, USED, UNUSED, "docker.io")], [])
        names[OWN] = MOVED
        self.assertEqual(pc.run(f"getent hosts {OWN}").split()[0], MOVED)
        names[OWN] = self.internet.address

    def pulls_do_not_wait(self) -> None:
        pc = self.pc
        self.silence_dns()
        # As after a boot, only the disk knows the addresses.
        pc.run(f"systemctl stop docker edgenode && {PATIENT} && systemctl start edgenode docker")
        for registry in OWN, USED:
            self.pull(pc, registry)
        self.assertEqual(self.entries(pc), dict.fromkeys((OWN, USED), self.internet.address))
        pc.run(f"curl -fsS -m 28 https://{OWN}/v2/")

    def entries_end_with_the_outage(self) -> None:
        pc = self.pc
        pc.run("sed -i 's/^options.*/options timeout:2 attempts:1/' /etc/resolv.conf")
        pc.run("systemctl kill --signal KILL edgenode-hosts")
        wait_until(lambda: self.entries(pc).get(UNUSED) == "255.255.255.255", "the restarted service covers all registries")
        container = pc.run(f"docker run -d --network host {OWN}/{IMAGE} /missing 2>/dev/null | head -1", check=False).strip()
        copy = f"/var/lib/docker/containers/{container}/hosts"
        self.assertIn(UNUSED, self.entries(pc, copy))
        del self.internet.names[OWN]
        self.lan.restore_link()
        wait_until(lambda: not self.entries(pc) and not self.entries(pc, copy), "any answer ends the entries", seconds=60)


class Site(Office):
    def test_a_client_node_learns_of_the_outage_from_its_site(self) -> None:
        node, till = self.machine("oslo"), self.machine("till")
        node.run("edgenode cluster init --start")
        token = node.run("edgenode cluster invite --client 2>/dev/null").split()[-1]
        till.run("rm /usr/bin/podman")
        till.run(f"echo 'options timeout:2 attempts:1' >>/etc/resolv.conf && systemctl start docker && echo {token} | edgenode join -")
        node.run(f"edgenode warm {UNUSED}/{IMAGE}")
        self.lan.cut_link()
        node.run(f"curl -s -m 1 http://127.0.0.1:4890/v2/{UNUSED}/other/manifests/1", check=False)
        wait_until(lambda: UNUSED in self.entries(till), "the till covers a registry that it has never used")
        till.run(f"{PATIENT} && systemctl restart docker")
        self.pull_through_the_api(till, UNUSED)
        self.pull(till, UNUSED)


@needs_v060
class MixedSite(Office):
    def test_an_outage_is_harmless_to_an_older_client_node_and_ends_without_a_request(self) -> None:
        node, till, old = self.machine("oslo", V060), self.machine("till"), self.machine("old", V060)
        node.run("edgenode cluster init --start")
        token = node.run("edgenode cluster invite --client 2>/dev/null").split()[-1]
        for machine in till, old:
            machine.run(f"systemctl mask edgenode-hosts && echo {token} | edgenode join -")
        node.run("umount --lazy /usr/bin/edgenode && systemctl restart edgenode")
        wait_until(lambda: "ok" in till.run(f"curl -fs -o /dev/null -m 5 http://127.0.0.1:4898/v2/{OWN}/library/app/manifests/1 && echo ok", check=False), "the upgraded node serves")
        # The node reports an outage by opening this file, which releases the writer of a pipe.
        signal = "/run/edgenode-hosts/outage"
        till.run(f"mkdir -p /run/edgenode-hosts && mkfifo {signal}")

        def is_reported() -> bool:
            return "opened" in till.run(f"timeout 8 sh -c ': >{signal}' && echo opened", check=False)

        def fail_a_pull() -> bool:
            node.run(f"curl -s -m 5 http://127.0.0.1:4890/v2/{UNUSED}/other/manifests/1", check=False)
            return is_reported()

        wait_until(lambda: not is_reported(), "the till has found its site again")
        del self.internet.names[UNUSED]
        wait_until(fail_a_pull, "the till learns of the outage", seconds=60)
        old.run("systemctl restart edgenode")
        node.run("cat >>/etc/edgenode/cluster.toml && edgenode reload", '[[registry.upstream]]\nname = "later.example"\n')
        wait_until(lambda: fail_a_pull() and "later.example" in old.run("cat /var/lib/edgenode/setup.json"), "the older node follows its site", seconds=120)
        old.run(f"curl -fsS http://127.0.0.1:4898/v2/{OWN}/library/app/manifests/1")
        self.assertRegex(node.run("edgenode peers"), r"(?m)^old +on ")
        wait_until(lambda: not is_reported(), "the outage ends while the upstream stays unreachable", seconds=150)


@needs_root
@needs_tools("systemd-root/.stamp")
class Files(unittest.TestCase):
    USERS = "127.0.0.1 localhost pc\n10.0.0.9\tprinter\n"
    # As Puppet, an editor for Windows and a program that merges lines leave them.
    REFORMATTED = f"192.0.2.9\t{OWN}\t{MARK}\n127.0.0.1 localhost pc\n192.0.2.9 gone.example {MARK}\r\n10.0.0.9\tprinter\n192.0.2.9 {OWN} {USED} {MARK}\n"

    def test_reformatted_lines_are_removed_and_the_file_keeps_its_attributes(self) -> None:
        pc = Machine(self, "pc", [Path(PROGRAM).resolve().parent])
        pc.install_program()
        pc.run("mkdir /etc/edgenode/proxy /var/lib/edgenode-hosts && systemctl start edgenode")
        pc.run("cat >/etc/edgenode/proxy/settings.json", (FIXTURE / "settings.json").read_text())
        pc.run("cat >/var/lib/edgenode-hosts/addresses.json", (FIXTURE / "addresses.json").read_text())
        kinds = {
            "a file": ("/etc/hosts", "true"),
            "a link": ("/srv/hosts", "ln -sf /srv/hosts /etc/hosts"),
            "a mount": ("/srv/mounted", "rm /etc/hosts && touch /etc/hosts && mount --bind /srv/mounted /etc/hosts"),
        }
        for kind, (path, command) in kinds.items():
            with self.subTest(kind):
                pc.run(f"cat >{path} && chown nobody:adm {path} && chmod 444 {path} && {command}", self.REFORMATTED)
                inside = f"/proc/{pc.pid}/root{path}"
                os.setxattr(inside, "trusted.label", b"net_conf_t")
                pc.run("systemctl start edgenode-hosts")
                self.assertEqual(pc.run("cat /etc/hosts"), f"{self.USERS}192.0.2.1 docker.io {MARK}\n")
                pc.run("systemctl kill --signal KILL edgenode-hosts && systemctl stop edgenode-hosts")
                self.assertEqual(pc.run("cat /etc/hosts"), self.USERS)
                self.assertEqual(pc.run(f"stat -c '%U:%G %a' {path} && cat {path}"), f"nobody:adm 444\n{self.USERS}")
                self.assertEqual(os.getxattr(inside, "trusted.label"), b"net_conf_t")

        # The package runs this command before its removal.
        pc.run("mkdir -p /srv/docker/containers/1 && tee /etc/hosts >/srv/docker/containers/1/hosts", self.REFORMATTED)
        pc.run("edgenode clients restore")
        self.assertEqual(pc.run("cat /etc/hosts /srv/docker/containers/1/hosts"), self.USERS * 2)

    def test_docker_29_with_the_containerd_store_needs_no_service(self) -> None:
        """The test tools have no such release, so scripts report the versions of a docker that is stopped."""
        pc = Machine(self, "pc", [Path(PROGRAM).resolve().parent])
        pc.install_program()
        pc.run("systemctl stop docker.socket && cat >/etc/docker/daemon.json", '{"features": {"containerd-snapshotter": true}}')
        for version, state in ("28.5.2", "enabled"), ("29.0.0", "disabled"):
            for program in "/usr/bin/docker", "/usr/sbin/dockerd":
                pc.run(f"cat >{program}", f"#!/bin/sh\necho Docker version {version}, build 1\n")
            pc.run("edgenode clients configure")
            self.assertEqual(pc.run("systemctl is-enabled edgenode-hosts", check=False).strip(), state, version)
            # This docker connects by itself, and the machine follows no rollout.
            settings = json.loads(pc.run("cat /etc/edgenode/proxy/settings.json"))
            self.assertEqual(settings.get("immediateHosts"), [] if state == "enabled" else None, version)
