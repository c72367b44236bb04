"""The power fails at each step of an upgrade by a rollout, and the machine boots again (docs/fleet/reference/upgrades.md)."""

from harness import wait_until
from test_upgrade_rollout import Fleet
from upgrades import BUILT, REAL, install

# A step blocks while it has a file in /run, which does not survive the reboot.
PAUSE = '#!/bin/sh\nwhile [ -e "/run/pause-$1" ]; do sleep 0.2; done\n'
SAVING = '#!/bin/sh\n[ "$1" != -Znone ] || pause saving\nexec /usr/bin/dpkg-deb "$@"\n'
FINISHED = """#!/bin/sh
case $* in *Minimum-Version*) pause "finished-$(/usr/bin/dpkg-query --show --showformat '${Version}' edgenode)" ;; esac
exec /usr/bin/dpkg-query "$@"
"""


class PowerCuts(Fleet):
    has_disks = True

    def setUp(self):
        super().setUp()
        for path, script in ("bin/pause", PAUSE), ("sbin/dpkg-deb", SAVING), ("sbin/dpkg-query", FINISHED):
            self.node.run(f"install /dev/stdin /usr/{path}", script)
        self.node.run(f"echo {BUILT} {REAL} none bind >>/etc/fstab")
        install(self.node, self.packages.variant("1", **self.pausing("1")))
        self.node.run("sync")

    def pausing(self, version, is_broken=False):
        """Returns the changes that let a package block at each step."""
        program = f"""#!/bin/sh
            [ "$1" != run ] || pause starting-{version}
            [ "$1 $2" != "package report" ] || pause reporting-{version}
            {"exit 1" if is_broken else f'exec {REAL} "$@"'}
            """
        files = {}
        for name, action, step in ("prerm", "upgrade", "unpacking"), ("postrm", "upgrade", "unpacked"), ("postinst", "configure", "configuring"):
            script = (self.packages.tree / "DEBIAN" / name).read_text()
            files[f"DEBIAN/{name}"] = script.replace("\n", f'\n[ "$1" != {action} ] || pause {step}-{version}\n', 1)
        return {"program": program, "files": files}

    def cut_power_at(self, step, version, is_broken=False):
        self.node.run(f"touch /run/pause-{step}")
        self.roll_out(version, **self.pausing(version, is_broken))
        search = f"grep -lsaP 'bin/pause\\x00{step}\\x00' /proc/[0-9]*/cmdline || true"
        wait_until(lambda: self.node.run(search), f"the upgrade reaches the step {step}", seconds=280)
        self.node.cut_power()
        self.node.boot()
        self.shop.attach(self.node)

    def test_the_upgrade_is_finished_or_undone_after_a_reboot(self):
        # The scripts that run before the configuration are those of the installed version.
        steps = ["saving", "unpacking-2", "unpacked-3", "configuring-5", "starting-6", "reporting-7", "finished-8"]
        for version, step in enumerate(steps, 2):
            self.cut_power_at(step, str(version))
            self.assert_result(str(version))
        self.cut_power_at("configuring-8", "9", is_broken=True)
        self.assert_result("8", "9 did not start .*returned to 8")
        self.assertEqual(self.node.run("dpkg --audit"), "")
