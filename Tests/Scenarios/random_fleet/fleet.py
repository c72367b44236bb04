"""A head office with a company's registry and three sites, and the faults that they can have."""

import contextlib
import json
from pathlib import Path

from harness import basic, wait_until
from wan import PORT
from zones import REGISTRY, Lab, together

from .layout import CLIENT_NODE, NEIGHBORS, NODES, OFFICE, RINGS, RUNNERS, nodes_of
from .machines import BAD_BUILDS, Clock, Machine, Office

LOGIN = "edge", "pull-only"
PASSWORD_FILE = Path("/run/registry.password")


class Fleet(Lab):
    """Close it to stop everything."""

    def __init__(self, folder):
        super().__init__()
        self.folder = folder
        self.addCleanup = self.cleanup.callback
        self.clock = Clock()
        self.registry = self.upstream
        self.registry.logins = {basic(*LOGIN)}
        region = self.site("region")
        self.lans = {"region": region, "shop-oslo": self.site("shop-oslo"), "shop-bergen": self.site("shop-bergen", behind=region)}
        BAD_BUILDS.touch()
        PASSWORD_FILE.touch(0o600)
        PASSWORD_FILE.write_text(LOGIN[1])
        login = f'user = "{LOGIN[0]}"\npassword_file = "{PASSWORD_FILE}"'
        self.office = Office(self, self.internet, OFFICE, self.registry.table(REGISTRY, login))
        self.machines = {OFFICE: self.office}

    def start(self, scope):
        self.office.set_up("--site-scope", scope)
        self.office.start()
        self.enroll("region")
        self.enroll("shop-oslo")
        self.enroll("shop-bergen", f'[upstream]\nparent = "http://{self.machines["region-1"].host.address}:{PORT}"\n')
        self.lans["shop-bergen"].run(f"ip route add blackhole {self.office.host.address}")
        together(Machine.boot, [self.machines[name] for name in NODES])
        # A machine that reports only after a rollout was created would count as new, and ignore its first window.
        wait_until(lambda: all(site["state"] == "ok" for site in self.sites().values()), "all sites report")
        self.add_client_node()

    def enroll(self, site, more=""):
        change = {"action": "add", "name": site, "labels": [f"ring={RINGS[site]}"]}
        token = self.office.require("POST", "sites", change)["token"]
        for name in nodes_of(site):
            node = Machine(self, self.lans[site], name, more)
            node.has_runner = name in RUNNERS
            node.command("join", token)
            self.machines[name] = node

    def add_client_node(self):
        till = Machine(self, self.lans["shop-oslo"], CLIENT_NODE)
        self.machines[CLIENT_NODE] = till
        till.has_tls = False
        till.has_runner = True

        def token():
            reply = self.office.call("POST", "sites", {"action": "client-token", "name": "shop-oslo"})
            return reply.status == 200 and json.loads(reply.body)["token"]

        till.command("join", "-", "--no-configure", stdin=wait_until(token, "shop-oslo has a client token"))
        till.boot()

    def sites(self):
        return {site["name"]: site for site in self.office.require("GET", "fleet")["sites"]}

    # Each fault lasts for a `with` block.

    @contextlib.contextmanager
    def power_off(self, machine):
        self.machines[machine].power_off()
        yield
        self.machines[machine].boot()

    @contextlib.contextmanager
    def dead_link(self, site):
        self.lans[site].link.cut()
        yield
        self.lans[site].link.shape()

    def no_wan(self, node):
        return dropping(self.machines[node], "wan", self.office)

    def split_lan(self, _):
        first, second = (self.machines[name] for name in NEIGHBORS)
        return dropping(first, "lan", second)

    @contextlib.contextmanager
    def full_disk(self, machine):
        self.machines[machine].fill_disk()
        yield
        self.machines[machine].free_disk()

    @contextlib.contextmanager
    def registry_down(self, _):
        self.registry.down = True
        yield
        self.registry.down = False

    def broken_program(self, machine):
        """The program fails for a cause on this machine."""
        return existing(self.machines[machine].folder / "broken")

    def busy_program(self, machine):
        """The program postpones its revision, as an upgrade does while dpkg is busy."""
        return existing(self.machines[machine].folder / "busy")


@contextlib.contextmanager
def dropping(machine, table, other):
    """Drops all packets between two machines, without an error."""
    machine.host.run(f"""nft 'add table ip {table}
        add chain ip {table} input {{ type filter hook input priority 0; }}
        add rule ip {table} input ip saddr {other.host.address} drop
        add chain ip {table} leaving {{ type filter hook postrouting priority 0; }}
        add rule ip {table} leaving ip daddr {other.host.address} drop'""")
    yield
    machine.host.run(f"nft delete table ip {table}")


@contextlib.contextmanager
def existing(file):
    file.touch()
    yield
    file.unlink()
