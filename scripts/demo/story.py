"""A shop joins with one token, gets two releases, and serves them while its link is down.

The arguments are the edgenode program and the directory that scripts/setup-demo.sh has filled.
"""

import contextlib
import re
import shutil
import signal
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from .image import versions, write_image
from .link import Link
from .machine import Machine, free_port

LINK_MBITS = 10
STOP_SIGNALS = signal.SIGINT, signal.SIGTERM, signal.SIGHUP
INTRODUCTION = f"""\
Real:      two edgenode nodes, TLS, the logins, the registry client skopeo, and the packages in the image.
Simulated: the machines are temporary directories, and the shop's link is a {LINK_MBITS} Mbit/s relay on 127.0.0.1.
           The shop reports every 2 seconds instead of every 30. Tokens and long output are shortened."""


def heading(text: str) -> None:
    print(f"\n== {text}")


def find(pattern: str, output: str) -> str:
    if match := re.search(pattern, output, re.MULTILINE):
        return match[1]
    raise SystemExit(f"error: the output does not match {pattern}. Use an edgenode of the same version as this clone.")


@dataclass
class Release:
    version: str
    layer: Path
    link_bytes: int


class Story:
    def __init__(self, program: Path, downloads: Path, cleanup: contextlib.ExitStack) -> None:
        self.cleanup = cleanup
        work = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="edgenode-demo-")))
        self.office, self.ci, self.shop, self.till = (
            Machine(work / name, program, downloads / "skopeo", cleanup) for name in ("head-office", "ci", "shop", "till")
        )

    def set_up_head_office(self) -> None:
        self.office_port = free_port()
        command = f"edgenode setup --name localhost --listen 127.0.0.1:{self.office_port} --site-scope rollouts"
        output = self.office.run(command, show="^((admin )?token|site scope)")
        self.admin_token = find(r"^admin token +(\S+)", output)
        self.office.start_node()
        shutil.copy(self.office.home / "data/tls/ca.crt", self.ci.home)
        token = find(r"^token +(\S+)", output)
        self.ci.run(f"skopeo login --cert-dir . -u ci --password-stdin localhost:{self.office_port}", stdin=token)

    def join_shop(self) -> None:
        self.link = Link(self.office_port, LINK_MBITS * 10**6)
        self.cleanup.callback(self.link.cut)
        output = self.office.run(f"edgenode site add shop-oslo --parent https://127.0.0.1:{self.link.port}")
        self.shop_address = f"127.0.0.1:{free_port()}"
        self.shop.environment |= {
            "EDGENODE_NODE_LISTEN": self.shop_address,
            "EDGENODE_CLUSTER_LISTEN": f"127.0.0.1:{free_port()}",
            "EDGENODE_FLEET_INTERVAL": "2s",
        }
        self.shop.run("edgenode join -", show="^joined", stdin=find(r"echo (\S+) \| sudo edgenode join -", output))
        self.shop.start_node()
        shutil.copy(self.shop.home / "data/site/tls/root.crt", self.till.home / "ca.crt")

    def roll_out(self, version: str, packages: Path) -> Release:
        layer = write_image(self.ci.home / f"till-{version}", packages, version)
        image = f"localhost:{self.office_port}/site/till:{version}"
        before = self.link.count
        self.ci.run(f"skopeo copy -q --dest-cert-dir . dir:till-{version} docker://{image}")
        self.office.run(f"edgenode rollout create till --from {image} --to 'shop-*'")
        self.office.run("edgenode rollout wait till")
        return Release(version, layer, self.link.count - before)

    def pull_offline(self, release: Release) -> None:
        self.link.cut()
        self.shop.run(f"edgenode status --url https://127.0.0.1:{self.link.port}", must_fail=True)
        self.till.run(f"skopeo copy -q --src-cert-dir . docker://{self.shop_address}/site/till:{release.version} dir:pulled")
        pulled = self.till.home / "pulled" / release.layer.name
        if not pulled.exists() or pulled.read_bytes() != release.layer.read_bytes():
            raise SystemExit("error: the pulled layer differs from the one that CI pushed")
        print(f"The till has release {release.version}, byte for byte as CI pushed it.")

    def show_page(self) -> None:
        if not (sys.stdin.isatty() and sys.stdout.isatty()):
            print(f"\nThe head office's page was at http://127.0.0.1:{self.office_port}/")
            print("Run make demo on a terminal to keep the nodes running and open the page.")
            return
        print("\nThe head office's page shows the rollout, and reports the shop as offline because its link is still cut.")
        print("The address includes the login:")
        print(f"    http://admin:{self.admin_token}@127.0.0.1:{self.office_port}/")
        print("Press Enter to stop the nodes and delete their data.")
        sys.stdin.readline()


def print_changes(previous: Path, current: Path) -> None:
    old = versions(previous)
    changes = [f"    {name} {old[name]} -> {new}" for name, new in versions(current).items() if new != old[name]]
    if changes:
        print("The layer is rebuilt with your distribution's updates:", *changes, sep="\n")
    else:
        print("Your apt sources have only one version of each package, so only the script changes.")


def print_traffic(first: Release, second: Release) -> None:
    for release in first, second:
        print(f"release {release.version}: {release.link_bytes / 1e6:.2f} MB for a layer of {release.layer.stat().st_size / 1e6:.2f} MB")
    size = second.layer.stat().st_size
    saved = size - second.link_bytes
    print(f"The update saved {saved / 1e6:.2f} MB ({saved / size:.0%}) compared with a plain pull.")


def stop(number: int, _frame: object) -> None:
    # A second Ctrl-C must not interrupt the cleanup.
    ignore_signals()
    raise SystemExit(128 + number)


def ignore_signals() -> None:
    for number in STOP_SIGNALS:
        signal.signal(number, signal.SIG_IGN)


def tell(story: Story, downloads: Path) -> None:
    heading("1/5 The head office sets up a registry, and CI logs in")
    story.set_up_head_office()
    heading("2/5 A shop joins with one token")
    story.join_shop()
    heading("3/5 Release 4.1 of the till's software, a Perl script with its runtime, goes to the shop in full")
    first = story.roll_out("4.1", downloads / "previous")
    heading("4/5 Release 4.2 goes to the shop as a delta")
    print_changes(downloads / "previous", downloads / "current")
    second = story.roll_out("4.2", downloads / "current")
    story.office.run("edgenode fleet")
    heading("5/5 The link is cut: the head office is unreachable, and a till pulls from the shop's node")
    story.pull_offline(second)
    heading("Bytes over the shop's link, counted by the relay in both directions, including TLS and reports")
    print_traffic(first, second)
    story.show_page()


def main() -> None:
    program, downloads = (Path(argument).absolute() for argument in sys.argv[1:])
    for number in STOP_SIGNALS:
        signal.signal(number, stop)
    heading(f"A demo of {program}")
    print(INTRODUCTION)
    with contextlib.ExitStack() as cleanup:
        try:
            tell(Story(program, downloads, cleanup), downloads)
        finally:
            ignore_signals()


if __name__ == "__main__":
    main()
