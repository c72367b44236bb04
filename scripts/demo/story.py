"""The demo: first a cluster of three nodes, then a shop that joins a head office, gets two releases, and serves them offline.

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

from .cluster import Cluster
from .image import TILL_COMMAND, check_layer, root_filesystem, versions, write_image
from .link import LINK_MBITS, Link
from .machine import Machine, free_port

STOP_SIGNALS = signal.SIGINT, signal.SIGTERM, signal.SIGHUP
INTRODUCTION = f"""\
Real:      the edgenode nodes, TLS, the logins, the registry client skopeo, and the packages in the image.
Simulated: the machines are temporary directories, and each WAN link is a {LINK_MBITS} Mbit/s relay on 127.0.0.1.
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


class Fleet:
    def __init__(self, work: Path, program: Path, skopeo: Path, cleanup: contextlib.ExitStack) -> None:
        self.cleanup = cleanup
        self.office, self.ci, self.shop, self.till = (
            Machine(work / name, program, skopeo, cleanup) for name in ("head-office", "ci", "shop", "till")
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
        [layer] = write_image(self.ci.home / f"till-{version}", [root_filesystem(packages, version)], TILL_COMMAND)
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
        check_layer(self.till.home / "pulled", release.layer)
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


def show_cluster(cluster: Cluster, downloads: Path) -> None:
    edge1, edge2, edge3 = cluster.nodes
    heading("1/10 A registry, which is an edgenode too, has release 4.1 of a till's software: a Perl script on a base image")
    cluster.start_registry()
    cluster.push_base(downloads / "base")
    cluster.push("4.1", downloads / "previous")
    cluster.give_base_to_laptop()
    heading("2/10 At the other end of a slow link, three nodes join by a seed list")
    cluster.join_nodes()
    heading("3/10 The laptop pulls through edge1, and skips the base layer. The site fetches that by itself. edge2 asks its neighbors")
    cluster.pull(edge1, "4.1")
    cluster.wait_for_base("4.1")
    cluster.pull(edge2, "4.1")
    heading("4/10 The registry replaces 4.1 with 4.2, which crosses the link as the chunks that the nodes lack")
    print_changes(downloads / "previous", downloads / "current")
    cluster.delete("4.1")
    cluster.push("4.2", downloads / "current")
    cluster.pull(edge1, "4.2")
    cluster.explain(edge1, "4.2")
    heading("5/10 The nodes make a second copy. Then the registry and edge1 die, and a new machine pulls through edge3")
    cluster.wait_for_copies()
    cluster.lose_registry_and_first_node()
    cluster.pull_whole(edge3, "4.2")


def show_rollout(fleet: Fleet, downloads: Path) -> None:
    heading("6/10 For many sites, a head office sets up a registry, and CI logs in")
    fleet.set_up_head_office()
    heading("7/10 A shop joins with one token")
    fleet.join_shop()
    heading("8/10 Release 4.1 goes to the shop in full")
    first = fleet.roll_out("4.1", downloads / "previous")
    heading("9/10 Release 4.2 goes to the shop as a delta, because the head office has both releases")
    second = fleet.roll_out("4.2", downloads / "current")
    fleet.office.run("edgenode fleet")
    heading("10/10 The link is cut: the head office is unreachable, and a till pulls from the shop's node")
    fleet.pull_offline(second)
    heading("Bytes over the shop's link, counted by the relay in both directions, including TLS and reports")
    print_traffic(first, second)
    fleet.show_page()


def main() -> None:
    program, downloads = (Path(argument).absolute() for argument in sys.argv[1:])
    for number in STOP_SIGNALS:
        signal.signal(number, stop)
    heading(f"A demo of {program}")
    print(INTRODUCTION)
    with contextlib.ExitStack() as cleanup:
        try:
            work = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="edgenode-demo-")))
            cluster_cleanup = cleanup.enter_context(contextlib.ExitStack())
            show_cluster(Cluster(work, program, downloads / "skopeo", cluster_cleanup), downloads)
            cluster_cleanup.close()
            show_rollout(Fleet(work, program, downloads / "skopeo", cleanup), downloads)
        finally:
            ignore_signals()


if __name__ == "__main__":
    main()
