"""A site of three nodes and one client machine with docker, containerd and go, behind a link that the tests cut."""

import json
import shlex
import subprocess
import time

from attested_images import ARCHITECTURE
from harness import wait_until
from internet import FILE_SIZE, Internet
from machines import Machine, build_package
from networks import Network, ShopNetwork
from site_tutorial import GO, SiteTutorial, in_parallel
from upstreams import digest_of

DOCKER_IMAGE, CONTAINERD_IMAGE = "nginx:1.27", "redis:7"
BASE = "require example.com/base v1.2.0\n"


def module(path, files, requires=""):
    return {"go.mod": f"module {path}\ngo 1.21\n{requires}", **files}


def kit():
    return module("example.com/kit", {"text/wrap/wrap.go": 'package wrap\nimport _ "example.com/base"\n'}, BASE)


def tools(version):
    main = f'package main\nimport "example.com/base"\nfunc main() {{ println("hello {version} with base", base.Version) }}\n'
    return module("example.com/tools", {"cmd/hello/main.go": main}, BASE)


# Both packages are below their module's root, so go needs "not found" for the paths in between.
MODULES = {
    **{f"example.com/base@{version}": module("example.com/base", {"base.go": f'package base\nconst Version = "{version}"\n'}) for version in ("v1.2.0", "v1.3.0")},
    **{f"example.com/kit@{version}": kit() for version in ("v1.0.0", "v1.1.0")},
    **{f"example.com/tools@{version}": tools(version) for version in ("v0.1.0", "v0.2.0")},
}
USE_GO = """
    export GOPATH=$(mktemp -d) && cd $GOPATH && mkdir app && cd app
    printf 'module app\\ngo 1.21\\n' >go.mod && printf 'package main\\nimport _ "example.com/kit/text/wrap"\\n' >main.go
    go mod tidy && cat go.mod
    go install example.com/tools/cmd/hello@latest && ../bin/hello && ls ../pkg/sumdb"""
# Four layers and three zips.
PULLED_BYTES = 7 * FILE_SIZE


def nft(machine, rules):
    subprocess.run(["nsenter", "-t", machine.pid, "-n", "nft", rules], env={"PATH": "/usr/sbin:/usr/bin"}, check=True)


def set_firewall(machine, **rules):
    """Replaces the machine's rule for each of the hooks `input` and `output`."""
    chains = "".join(f"chain {hook} {{ type filter hook {hook} priority 0; {rule}; }}; " for hook, rule in rules.items())
    nft(machine, f"add table ip test; delete table ip test; table ip test {{ {chains}}}")


def switch_off(node):
    """The machine falls silent, as after a power cut."""
    set_firewall(node, input="iifname eth0 drop", output="oifname eth0 drop")
    node.run("systemctl kill --signal KILL edgenode; systemctl stop edgenode")


def switch_on(node):
    set_firewall(node)
    node.run("systemctl start edgenode")


def status(node):
    return json.loads(node.run("edgenode status --json || true"))["node"]


class SiteCache(SiteTutorial):
    """A test makes `self.nodes` a cluster and points `self.client` at them."""

    # Pairs of MODULE@VERSION and its files, which the test downloads besides those of USE_GO.
    more_modules = ()

    def setUp(self):
        self.package, self.wan = build_package(self), Network(self, "198.51.100")
        self.internet = Internet(self, self.wan, MODULES | dict(self.more_modules))
        self.images = self.add_images()
        self.site = ShopNetwork(self, self.wan)
        self.client = self.boot("till", self.site)
        # The Go runtime compiles while the nodes are set up.
        self.client.run(f"ln -s {GO}/bin/go /usr/bin/go; systemd-run -E HOME=/root go build runtime; systemctl start docker")
        self.nodes = [self.boot(f"edge{number}", self.site) for number in (1, 2, 3)]

    def add_images(self):
        return {name: self.internet.add_image(name) for name in (DOCKER_IMAGE, CONTAINERD_IMAGE)}

    def boot(self, name, network):
        machine = Machine(self, name, shared=[GO])
        machine.name = name
        network.attach(machine)
        machine.run(f"echo 'nameserver {self.internet.address}' >/etc/resolv.conf")
        return machine

    def install(self, machine):
        """The key of the checksum database is the only setting, because no stand-in can sign for sum.golang.org."""
        machine.put(self.package.name, self.package.read_bytes())
        self.tutorial.run(machine.run, "Install the package")
        # The client does not trust the stand-ins, so a pull that bypasses the nodes fails.
        machine.run("cat >>/etc/ssl/certs/ca-certificates.crt", self.internet.certificate)
        machine.run("cat >/etc/edgenode/conf.d/sumdb.toml", self.internet.sums.table.partition("url =")[0])

    def wait_for_members(self):
        def count(node):
            return sum(peer["state"] == "alive" for peer in status(node).get("peers") or [])

        wait_until(lambda: all(count(node) == len(self.nodes) - 1 for node in self.nodes), "the nodes see each other")

    def wait_until_all_survives(self, node, unknown):
        def survives():
            figure = status(node).get("survival") or {}
            is_complete = figure.get("total", {}).get("bytes", 0) >= PULLED_BYTES and [one["node"] for one in figure["unknown"]] == [*unknown]
            return is_complete and figure["surviving"] == figure["total"]

        try:
            wait_until(survives, f"{node.name} reports that all content survives", 60)
        finally:
            print(node.run("edgenode status", check=False), flush=True)

    def use_only(self, node):
        others = ", ".join(other.address for other in self.nodes if other is not node)
        set_firewall(self.client, output=f"ip daddr {{ {others} }} ip protocol tcp reject with tcp reset")

    def assert_serves(self, node):
        """All clients start with empty caches, and can reach no other node."""
        self.use_only(node)
        start = time.monotonic()
        in_parallel(lambda check: check(), [self.assert_docker_pulls, self.assert_containerd_pulls, self.assert_go_builds])
        print(f"{node.name} served all clients in {time.monotonic() - start:.1f} s", flush=True)

    def assert_docker_pulls(self):
        image = self.images[DOCKER_IMAGE]
        output = self.client.run(f"docker image prune -af; docker pull {DOCKER_IMAGE}; docker inspect -f '{{{{.Id}}}}' {DOCKER_IMAGE}")
        self.assertEqual(output.count("Pull complete"), 2, output)
        self.assertIn(f"Digest: {image.digest}", output)
        self.assertEqual(output.split()[-1], digest_of(image.images[ARCHITECTURE].config))

    def assert_containerd_pulls(self):
        name = f"docker.io/library/{CONTAINERD_IMAGE}"
        self.assertEqual(self.client.run(f"ctr image rm --sync {name} >/dev/null 2>&1; ctr content ls -q"), "")
        self.client.run(f"ctr image pull --snapshotter native --hosts-dir /etc/containerd/certs.d {name}")
        self.assertRegex(self.client.run("ctr image check --snapshotter native"), rf"{self.images[CONTAINERD_IMAGE].digest} +complete")

    def assert_go_builds(self):
        output = self.client.run(f"bash -lec {shlex.quote(USE_GO)}")
        for text in "example.com/kit v1.1.0\n", "example.com/base v1.2.0 // indirect\n", "hello v0.2.0 with base v1.2.0\n", "sum.test\n":
            self.assertIn(text, output)

    def lose(self, node):
        switch_off(node)

    def bring_back(self, node):
        switch_on(node)
        self.wait_for_members()

    def fill_through_first_node(self, unknown=()):
        self.assert_serves(self.nodes[0])
        self.wait_until_all_survives(self.nodes[0], unknown)

    def assert_survives_each_loss(self):
        """The first node goes first, while the others have only the copies that they got in the background."""
        for lost in self.nodes:
            self.lose(lost)
            for survivor in self.nodes:
                if survivor is not lost:
                    self.assert_serves(survivor)
            self.bring_back(lost)

    def assert_crossed_once(self):
        downloads = self.internet.downloads()
        self.assertEqual([path for path, count in downloads.items() if count > 1], [])
        self.assertEqual(sum(path.endswith(".zip") for path in downloads), 3 + len(self.more_modules))
        pulled = PULLED_BYTES + len(self.more_modules) * FILE_SIZE
        self.assertIn(self.site.received_bytes(), range(pulled, pulled + FILE_SIZE))
