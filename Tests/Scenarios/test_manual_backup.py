"""Runs the examples of docs/hosting/backup.md and docs/fleet/backup.md."""

import re
import subprocess

from harness import wait_until
from test_manual_hosting import REGISTRY, BucketChapter

RATE = "4 Mbit/s"


def copy(source, target, directory):
    archive = subprocess.check_output(["tar", "-cC", f"/proc/{source.pid}/root", directory.lstrip("/")])
    target.put("copy.tar", archive)
    target.run("tar -xC / -f copy.tar")


class Backup(BucketChapter):
    def back_up_and_restore(self, hq):
        page = self.page
        token = re.search(r"(?m)^token +(\S+)", hq.run("edgenode setup --name hq.corp.example"))[1]
        self.start_docker(hq)
        hq.run(f"docker login -u ci --password-stdin {REGISTRY}", token)
        for tag in "v1", "v2":
            self.push(hq, f"site/app:{tag}")
        page.run(hq.run, "Back up a node")
        self.configure_bucket(page.file("Back up to a bucket"), "backups", hq)
        page.run(hq.run, "Back up to a bucket")
        hq.run("edgenode rm --yes site/app:v1 && edgenode gc --purge")
        page.run_step(hq.run, "Restore content")
        page.run(hq.run, "Restore everything")
        self.build(hq, "quay.io/team/app:2")
        hq.run("docker save -o app.tar quay.io/team/app:2")

    def replace_head_office(self, old, shop):
        page = self.chapter("fleet/backup")
        token = re.search(r"echo (\S+) \|", old.run(f"edgenode site config --all --set 'bandwidth.rate={RATE}' && edgenode site add shop-oslo"))[1]
        self.configure(shop, "interval", '[fleet]\ninterval = "5s"\n')
        shop.run("edgenode join -", token)
        wait_until(lambda: RATE in shop.run("edgenode config show"), "the shop has the setting")
        shop.run("systemctl stop edgenode")
        old.run("systemctl stop edgenode")

        hq = self.machine("hq")
        copy(old, hq, "/srv/backup/edgenode")
        self.page.run(hq.run, "Replace a machine")
        self.wait_until_ready(hq)
        shop.run("systemctl start edgenode")
        page.eventually(hq.run, "Restore a head office")
        change = wait_until(lambda: re.search(rf"(?m)^([0-9a-f]{{12}}) .*{RATE}", hq.run("edgenode fleet", check=False)), "the setting returns")[1]
        page.eventually(hq.run, "Approve returned changes")
        page.run(hq.run, "Approve returned changes", 1, {"CHANGE_ID": change})
        page.run(hq.run, "Changes after the backup")
        return hq

    def carry_bundle(self, hq, archive):
        page, ship = self.page, self.machine("ship")
        hq.run("mkdir -p /media/usb")
        page.run(hq.run, "Export a bundle")
        key = re.search(r"edgenode-ed25519:\S+", page.run(hq.run, "Import a bundle"))[0]
        copy(hq, ship, "/media/usb")
        self.configure(ship, "import", re.sub(r"edgenode-ed25519:[\w-]+", key, page.file("Import a bundle")))
        ship.run("ip link set eth0 down && systemctl start edgenode")
        self.wait_until_ready(ship)
        page.run(ship.run, "Import a bundle", 1)
        ship.put("app.tar", archive)
        page.run(ship.run, "Import from other tools")
        for image in "library/nginx/manifests/1.27", "quay.io/team/app/manifests/2":
            ship.run(f"curl -fsS http://127.0.0.1:4890/v2/{image}")

    def test_chapter(self):
        self.page, old = self.chapter("hosting/backup"), self.machine("hq")
        self.back_up_and_restore(old)
        self.carry_bundle(self.replace_head_office(old, self.machine("oslo-1", self.site())), old.get("app.tar"))
