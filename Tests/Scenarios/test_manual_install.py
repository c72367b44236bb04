"""Runs the examples of docs/install.md."""

from functools import partial

from chapters import ChapterScenario
from machines import Machine
from upgrades import BUILT, Packages, mount_program


class Install(ChapterScenario):
    def test_the_chapter(self):
        chapter = self.chapter("install")
        machine = Machine(self, "cache", shared=[BUILT.parent])
        self.wan.attach(machine)
        mount_program(machine)
        machine.put("edgenode_0.7.0_amd64.deb", Packages(self).variant("0.7.0"))
        machine.run(f"echo 'nameserver {self.internet.address}' >/etc/resolv.conf && systemctl start docker")
        machine.run("cat >>/etc/ssl/certs/ca-certificates.crt", self.internet.certificate)
        chapter.run_step(machine.run, "Install the package")

        configuration = chapter.file("Configure a node")
        machine.run("cat >/etc/edgenode/cluster.toml", configuration.replace("capacity", "capcity"))
        chapter.run(partial(machine.run, check=False), "Configure a node", 1)
        machine.run("cat >/etc/edgenode/cluster.toml", configuration)
        chapter.run(machine.run, "Configure a node")
        chapter.run(machine.run, "Reload the configuration")
        chapter.run(machine.run, "Configuration files")

        machine.run("edgenode warm nginx:1.27 redis:7")
        chapter.run_step(machine.run, "Free disk space")
        chapter.run_step(machine.run, "Move the data directory")
        self.assertIn("nginx:1.27", machine.run("edgenode ls"))

        machine.run("echo secret >/etc/edgenode/hub.token")
        self.configure(machine, "private", chapter.file("Permissions"))
        chapter.run(machine.run, "Permissions")
        machine.run("edgenode config check")
