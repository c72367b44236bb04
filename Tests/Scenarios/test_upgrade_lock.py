"""The upgrade script shares dpkg with other programs (docs/fleet/reference/upgrades.md). dpkg is real; the node and systemd are stand-ins."""

import subprocess
import tempfile
import unittest
from pathlib import Path

from harness import ROOT
from requirements import needs_root

# Gives the script an empty dpkg database, and keeps its changes from this machine. dpkg's messages are hidden.
SANDBOX = """
mount -t tmpfs none /run && mount -t tmpfs none /var/lib && mount -t tmpfs none /var/log
for path in /usr /etc; do
    mkdir -p /run$path/upper /run$path/work
    mount -t overlay overlay -o lowerdir=$path,upperdir=/run$path/upper,workdir=/run$path/work $path
done
mkdir -p /var/lib/dpkg/info /var/lib/dpkg/updates /etc/edgenode && touch /var/lib/dpkg/status /etc/edgenode/upgrade.pub
rm -f /etc/dpkg/dpkg.cfg.d/* && printf '#!/bin/sh\\n' >/usr/sbin/systemctl
printf '#!/bin/sh\\nexec /usr/bin/dpkg "$@" >/dev/null 2>&1\\n' >/usr/sbin/dpkg && chmod +x /usr/sbin/systemctl /usr/sbin/dpkg
for version in 1 2; do
    mkdir -p $version/DEBIAN $version/usr/bin && install edgenode $version/usr/bin && install /dev/null $version/DEBIAN/postinst
    printf 'Package: edgenode\\nVersion: %s\\nArchitecture: all\\nInstalled-Size: 1\\nMaintainer: m\\nDescription: d\\n' $version >$version/DEBIAN/control
    dpkg-deb -Znone --build $version edgenode.deb >/dev/null
    [ $version = 2 ] || dpkg --install edgenode.deb
done
tar -czf layer edgenode.deb

# hold LOCK SECONDS: returns once another process has the lock.
hold() {
    /usr/bin/python3 -c 'import fcntl, sys, time; file = open(sys.argv[1], "a"); fcntl.lockf(file, fcntl.LOCK_EX); print(flush=True); time.sleep(int(sys.argv[2]))' \\
        /var/lib/dpkg/$1 $2 2>&- 9>&- >held &
    read -r <held
}
upgrade() {
    ROLLOUT_IMAGES=site/edgenode:2 REPORT_TIMEOUT=9 sh "$script" install >output 2>&1 && status=0 || status=$?
    echo "$status $(dpkg-query --show --showformat '${Version}' edgenode): $(tail -n 1 output)"
}
mkfifo held && export -f hold
"""
# The download comes after the script has found dpkg idle.
NODE = """#!/bin/bash
if [ "$2" = report ]; then echo reported 0; exit; fi
if [ "$8" = --output ]; then cp layer "$9"; eval "$DURING_DOWNLOAD"; fi
echo 2
"""


@needs_root
class Locks(unittest.TestCase):
    def run_in_sandbox(self, commands):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        (folder / "edgenode").write_text(NODE)
        variables = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "script": str(ROOT / "packaging/upgrade.sh")}
        words = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-ec", SANDBOX + commands]
        result = subprocess.run(words, cwd=folder, env=variables, capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        return result.stdout.splitlines()

    def test_either_lock_postpones_the_upgrade_and_no_program_gets_in_between(self):
        lines = self.run_in_sandbox("""
            for lock in lock-frontend lock; do hold $lock 600; upgrade; kill $!; wait $! || true; done
            DURING_DOWNLOAD='env -u DPKG_FRONTEND_LOCKED dpkg --set-selections </dev/null; echo $? >intruder' upgrade
            cat intruder
            dpkg --set-selections </dev/null""")
        postponed = "75 1: another program holds the lock of dpkg"
        self.assertEqual(lines, [postponed, postponed, "0 2: 2 is installed and has reported", "2"])

    def test_a_program_that_ignores_the_frontend_lock_only_delays_the_upgrade(self):
        self.assertEqual(self.run_in_sandbox("DURING_DOWNLOAD='hold lock 3' upgrade"), ["0 2: 2 is installed and has reported"])
