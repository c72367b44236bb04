"""The CA of dockerd's tunnels belongs to one machine, and permits only its registries (Sources/Node/identity.md)."""

import json
import unittest
from pathlib import Path

from harness import PROGRAM, ROOT, wait_until
from machines import Machine
from registry_machine import start_registry
from requirements import needs_root, needs_tools
from test_till_package import DOCKERD, START_CONTAINER

REGISTRY, LATER = "registry.corp.example", "later.corp.example"
SETTINGS = "/var/lib/edgenode/docker-proxy.json"
RELEASED = ROOT / "Tests/Data/releases/docker-proxy/docker-proxy.json"
UPDATE = "systemctl start edgenode-clients.service"


@needs_root
@needs_tools("systemd-root/.stamp", "clients/usr/bin/docker-registry")
class Till(unittest.TestCase):
    """One machine has a node, dockerd and the registry."""

    def setUp(self) -> None:
        self.till = till = Machine(self, "till", [Path(PROGRAM).resolve().parent])
        till.run(f"ip address add 192.0.2.1/32 dev lo && echo 192.0.2.1 {REGISTRY} {LATER} >>/etc/hosts")
        start_registry(till, "192.0.2.1", [REGISTRY, LATER], [till])
        till.install_program()
        self.mirror(REGISTRY)
        till.run("systemctl start docker")
        for name in REGISTRY, LATER:
            till.run(f"echo {name} >name && tar -c name | docker import - {name}/base:1 && docker push {name}/base:1 && docker rmi {name}/base:1")
        till.run("edgenode clients configure")

    def mirror(self, *names: str) -> None:
        tables = "".join(f'[[registry.upstream]]\nname = "{name}"\n' for name in names)
        self.till.run("cat >/etc/edgenode/cluster.toml", f'[store]\nreserved_free = "10 MiB"\n[registry]\npublic = false\n{tables}')

    def settings(self) -> dict[str, str]:
        settings: dict[str, str] = json.loads(self.till.run(f"cat {SETTINGS}"))
        return settings

    def certifies(self, key: str, name: str) -> bool:
        """Returns whether the holder of a key can certify a name under the CA that dockerd has for the registry."""
        self.till.put("stolen.key", key.encode())
        output = self.till.run(
            f"""
            ca=/etc/docker/certs.d/{REGISTRY}/edgenode.crt
            openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout false.key -out false.crt -subj /CN=server \\
                -addext subjectAltName={name} -addext basicConstraints=CA:FALSE -CA $ca -CAkey stolen.key
            openssl verify -CAfile $ca false.crt""",
            check=False,
        )
        return "false.crt: OK" in output

    def is_tunneled(self, name: str) -> bool:
        """Also pulls and builds from the registry, which must work either way."""
        self.till.run(f"""
            docker pull {name}/base:1 && docker rmi {name}/base:1 && docker builder prune --all --force
            mkdir -p context && printf 'FROM {name}/base:1\\nCOPY Dockerfile /\\n' >context/Dockerfile
            DOCKER_BUILDKIT=1 docker build context""")
        return "issuer: CN=edgenode CA" in self.till.run(f"curl -skv -x http://127.0.0.1:4899 https://{name}/v2/")

    def test_names_and_clones(self) -> None:
        till = self.till
        till.run(START_CONTAINER)
        dockerd, key = till.run(DOCKERD), self.settings()["authorityKey"]
        self.assertTrue(self.is_tunneled(REGISTRY))
        self.assertTrue(self.certifies(key, f"DNS:{REGISTRY}"))
        for name in f"DNS:{LATER}", f"DNS:a.{REGISTRY}", "IP:192.0.2.1", "IP:2001:db8::1":
            self.assertFalse(self.certifies(key, name), name)

        with self.subTest("a later registry passes through until dockerd has restarted"):
            self.mirror(REGISTRY, LATER)
            till.run("edgenode reload")
            wait_until(lambda: "only after a restart" in till.run("edgenode status", check=False), "the node reports the restart")
            self.assertEqual([self.is_tunneled(name) for name in (REGISTRY, LATER)], [True, False])
            self.assertEqual(till.run(DOCKERD), dockerd)
            till.run("systemctl restart docker")
            self.assertTrue(self.is_tunneled(LATER))
            self.assertEqual(self.settings()["authorityKey"], key)

        def assert_replaces_key(change: str) -> None:
            before = self.settings()
            till.run(f"{UPDATE} && {change} && {UPDATE}")
            self.assertNotEqual(self.settings()["secret"], before["secret"])
            self.assertFalse(self.certifies(before["authorityKey"], f"DNS:{REGISTRY}"))

        with self.subTest("a clone starts with its own key"):
            assert_replaces_key("systemctl stop docker && tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id && systemctl start docker")
            self.assertTrue(self.is_tunneled(REGISTRY))

        with self.subTest("a new node key needs a restart, because the builder has kept the CA"):
            dockerd = till.run(DOCKERD)
            assert_replaces_key("systemctl stop edgenode && rm /var/lib/edgenode/node.key && systemctl start edgenode")
            self.assertFalse(self.is_tunneled(REGISTRY))
            self.assertEqual(till.run(DOCKERD), dockerd)
            till.run("edgenode clients configure")
            self.assertNotEqual(till.run(DOCKERD), dockerd)
            self.assertTrue(self.is_tunneled(REGISTRY))

    def test_the_ca_of_an_earlier_release_is_replaced_when_dockerd_has_restarted(self) -> None:
        till, released = self.till, json.loads(RELEASED.read_text())
        records = json.loads(till.run("systemctl mask --runtime --now edgenode-clients.service >/dev/null 2>&1; cat /var/lib/edgenode-setup/records.json"))
        records.pop("dockerAuthority", None)
        till.put("records.json", json.dumps(records).encode())
        till.put("released.json", json.dumps(released).encode())
        till.run(f"""
            rm /var/lib/edgenode-setup/records.json.copy && cp records.json /var/lib/edgenode-setup && cp released.json {SETTINGS}
            mkdir -p /etc/systemd/system/docker.service.d /etc/edgenode/proxy/ca
            echo SSL_CERT_DIR=/etc/ssl/certs:/etc/edgenode/proxy/ca >old.env
            printf '[Service]\\nEnvironmentFile=-/tmp/old.env\\n' >/etc/systemd/system/docker.service.d/zzz.conf
            systemctl daemon-reload && systemctl restart docker && rm old.env
            systemctl unmask --runtime edgenode-clients.service && {UPDATE}""")
        till.run(START_CONTAINER)
        key = released["authorityKey"]
        self.assertEqual(self.settings()["authorityKey"], key)
        self.assertEqual([self.certifies(key, f"DNS:{name}") for name in (REGISTRY, LATER)], [True, False])
        self.assertTrue(self.is_tunneled(REGISTRY))
        self.assertNotIn("restart", till.run("edgenode clients configure"))

        till.run(f"systemctl restart docker && {UPDATE}")
        self.assertFalse(self.certifies(key, f"DNS:{REGISTRY}"))
        self.assertTrue(self.is_tunneled(REGISTRY))
        self.assertNotIn("edgenode", till.run("tr '\\0' '\\n' </proc/$(cat /run/docker.pid)/environ | grep SSL_CERT_DIR", check=False))
