"""Runs examples/ansible twice with Ansible and ssh, as docs/fleet/sites.md says."""

import json
import re
import shutil
import unittest

from harness import ROOT, wait_until
from machines import Machine, build_package, recipe
from networks import Network
from requirements import needs_root, needs_tools

HOSTS = "hq", "oslo-1", "oslo-2", "oslo-till"
UNITS = "systemctl show -p MainPID -p ExecReload edgenode docker containerd"


@needs_root
@needs_tools("cloud-root/.stamp")
class Playbook(unittest.TestCase):
    def test_the_second_run_changes_nothing(self):
        network, machines = Network(self, "192.168.1"), {}
        for name in "control", *HOSTS:
            machines[name] = Machine(self, name, image="cloud-root")
            network.attach(machines[name])
        control = machines.pop("control")
        key = control.run("ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519 && cat ~/.ssh/id_ed25519.pub")
        names = "".join(f"{machine.address} {name}.corp.example\n" for name, machine in machines.items())
        for machine in control, *machines.values():
            machine.run("sed -i /corp.example/d /etc/hosts && cat >>/etc/hosts", names)
            machine.run("mkdir -p ~/.ssh && cat >~/.ssh/authorized_keys && systemctl start ssh", key)
        machines["oslo-till"].run("systemctl start docker")
        shutil.copytree(ROOT / "examples/ansible", f"/proc/{control.pid}/root/tmp", dirs_exist_ok=True, copy_function=shutil.copyfile)
        control.put("edgenode.deb", build_package(self).read_bytes())
        control.run("chmod 1777 /tmp && echo example >password && ssh-keyscan " + " ".join(f"{name}.corp.example" for name in HOSTS) + " >~/.ssh/known_hosts")
        setup = "export LC_ALL=C.UTF-8 ANSIBLE_PIPELINING=1 ANSIBLE_VAULT_PASSWORD_FILE=password\n"
        secrets, play = re.split("(?m)^(?=ansible-playbook)", recipe("docs/fleet/sites.md", "With Ansible"))
        control.run(setup + secrets)

        def run():
            output = control.run(setup + play.replace("--ask-vault-pass", "--verbose"))
            self.assertNotRegex(output, "edgenode-site-|edgenode_[0-9a-f]{64}")
            return output, [int(count) for count in re.findall(r"corp.example +: ok=\d+ +changed=(\d+)", output)]

        def site():
            (found,) = json.loads(machines["hq"].run("edgenode fleet --json"))["sites"]
            return found["state"], len(found["nodes"])

        output, changes = run()
        self.assertEqual([count > 0 for count in changes], [True] * len(HOSTS), output)
        wait_until(lambda: site() == ("ok", 2), "both nodes report", 120)
        before = [machine.run(UNITS) for machine in machines.values()]
        output, changes = run()
        self.assertEqual(changes, [0] * len(HOSTS), output)
        self.assertEqual([machine.run(UNITS) for machine in machines.values()], before)
        self.assertEqual(site(), ("ok", 2))
        self.assertIn("8 Mbit/s", machines["oslo-2"].run("edgenode config show"))
