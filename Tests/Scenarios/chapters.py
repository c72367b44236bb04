"""Runs the examples of a chapter in docs on machines with systemd, and compares their output with the page."""

import re
import unittest
from pathlib import Path

from harness import PROGRAM, ROOT
from internet import Internet
from machines import Machine
from networks import Network, ShopNetwork
from requirements import needs_root, needs_tools
from shown_output import DURATIONS_AND_RATES, TIMES_AND_IDENTIFIERS
from site_cache import CONTAINERD_IMAGE, DOCKER_IMAGE, MODULES
from site_tutorial import GO
from tutorials import Tutorial

HEADING_OR_BLOCK = re.compile(r"(?ms)^#+ (?P<heading>[^\n]*)$|^```(?P<kind>(?P<commands>sh)|\w*)\n(?P<body>.*?)^```\n(?:(?(commands)|(?!))\n```text\n(?P<output>.*?)^```\n)?")


class Chapter(Tutorial):
    """A section's `sh` blocks are numbered from 0. Those with output must be run."""

    ignored = f"{TIMES_AND_IDENTIFIERS}|{DURATIONS_AND_RATES}"

    def __init__(self, name):
        self.blocks, self.files, heading = {}, {}, ""
        for match in HEADING_OR_BLOCK.finditer((ROOT / f"docs/{name}.md").read_text()):
            if match["heading"]:
                heading = match["heading"]
            elif match["kind"] == "sh":
                self.blocks[heading, sum(key[0] == heading for key in self.blocks)] = match["body"], match["output"] or ""
            else:
                self.files.setdefault((heading, match["kind"]), []).append(match["body"])
        self.unused = {key for key, (_, shown) in self.blocks.items() if shown}

    def file(self, heading, index=0, kind="toml"):
        """Returns a block that is the content of a file."""
        return self.files[heading, kind][index]


@needs_root
@needs_tools("systemd-root/.stamp", "go/1.27.3")
class ChapterScenario(unittest.TestCase):
    """`self.internet` stands in for DNS, Docker Hub with nginx:1.27 and redis:7, and the Go services with site_cache.MODULES."""

    def setUp(self):
        self.wan = Network(self, "198.51.100")
        self.internet = Internet(self, self.wan, MODULES)
        self.images = {name: self.internet.add_image(name) for name in (DOCKER_IMAGE, CONTAINERD_IMAGE)}

    def chapter(self, name):
        """The test fails unless it runs every block that has output."""
        chapter = Chapter(name)
        self.addCleanup(chapter.assert_finished)
        return chapter

    def site(self):
        """Returns a LAN behind NAT, with `cut_link` and `restore_link`."""
        return ShopNetwork(self, self.wan)

    def machine(self, name, network=None):
        """Boots a machine that has edgenode, go and the container clients, none of them started.

        Without a network, it is on the WAN, and NAME.corp.example resolves to it.
        """
        machine = Machine(self, name, shared=[GO, Path(PROGRAM).resolve().parent])
        (network or self.wan).attach(machine)
        if not network:
            self.internet.names[f"{name}.corp.example"] = machine.address
        machine.install_program()
        machine.run(f"echo 'nameserver {self.internet.address}' >/etc/resolv.conf && ln -s {GO}/bin/go /usr/bin/go")
        machine.run("cat >>/etc/ssl/certs/ca-certificates.crt", self.internet.certificate)
        # No stand-in can sign for sum.golang.org.
        self.configure(machine, "sumdb", self.internet.sums.table.partition("url =")[0])
        return machine

    def configure(self, machine, name, text):
        """Writes /etc/edgenode/conf.d/NAME.toml."""
        machine.run(f"cat >/etc/edgenode/conf.d/{name}.toml", text)
