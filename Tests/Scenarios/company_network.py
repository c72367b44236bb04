"""What a company adds to the outside world: an HTTP proxy, a mirror, and a registry that moves."""

from functools import cached_property

from harness import wait_until
from outside_world import COMPANY, Web, package_zip
from token_registry import Certificate
from upstreams import Registry
from wan import inside
from wan_proxies import TOOLS

MIRROR = "mirror.corp.example"
# The proxy refuses this registry.
BLOCKED = "ghcr.io"


def company_zip(module):
    return package_zip(module, "package lib // the company's build\n")


class Mirror(Registry):
    """A registry, and below /go a module proxy that has its own build of each module of example.org."""

    port = 443

    def __init__(self, address):
        certificate = Certificate(MIRROR)
        self.address, self.tls, self.authority = address, certificate.context, certificate.pem
        super().__init__()

    def answer(self, request):
        if request.path.startswith("/go/"):
            return Web.module_file(request.path.removeprefix("/go/"), "example.org/", company_zip)
        return super().answer(request)


class CompanyNetwork:
    """Each server starts at its first use. Only the machines that use the mirror get its CA."""

    def __init__(self, case, world):
        self.case, self.world = case, world

    @cached_property
    def proxy_address(self):
        address = self.world.new_address()
        self.world.machine.put("blocked", f"{BLOCKED}\n".encode())
        self.world.machine.put("proxy.conf", f'Listen {address}\nPort 3128\nTimeout 600\nFilter "/tmp/blocked"\n'.encode())
        self.world.machine.run(f"systemd-run {TOOLS.resolve()}/usr/bin/tinyproxy -d -c /tmp/proxy.conf")
        wait_until(lambda: self.world.machine.run(f"ss -Hltn src {address}:3128"), "the proxy listens")
        return address

    @cached_property
    def mirror(self):
        address = self.world.new_address()
        with inside(f"/proc/{self.world.machine.pid}/ns/net"):
            mirror = Mirror(address)
        self.case.addCleanup(mirror.close)
        self.world.set_record(MIRROR, address)
        return mirror

    def move_registry(self):
        """Gives the company's registry a new address. Nothing answers at the earlier one, unless that is the first."""
        world = self.world
        earlier, address = world.records[COMPANY], world.new_address()
        world.machine.run(f"systemd-run --socket-property ListenStream={address}:443 /lib/systemd/systemd-socket-proxyd {world.company_address}:443")
        world.set_record(COMPANY, address)
        if earlier != world.company_address:
            world.machine.run(f"ip address del {earlier}/24 dev eth0")
