"""A release goes from CI to two shops, and is still there when their links are down. EDGENODE names the program.

The nodes are configured by hand. The head office has its own certificate, and only logged-in clients may push, pull or
report. test_story.py runs this script in a network namespace.
"""

import contextlib
import hashlib
import json
import os
import re
import secrets
import shutil
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

from crashes import REPORTING, WatchedProcess
from dates import SHIFT
from demo.link import Link
from story_clients import CACHE, GO_RELEASE, ROOT, build, package, run, skopeo, unpack

RATE = 50_000_000
IMAGE = "site/till:prod"


def say(text: str) -> None:
    print(f"\n== {text}", flush=True)


class Program:
    """A server that runs until the story ends, or until `stop`."""

    def __init__(self, words: Sequence[str | Path], log: Path, ready: str, cleanup: contextlib.ExitStack) -> None:
        with log.open("w") as file:
            self.process = WatchedProcess(words, file, env={"PATH": "/usr/bin:/bin", **REPORTING, **SHIFT})
        cleanup.callback(self.stop)
        deadline = time.monotonic() + 120
        while not (found := re.search(ready, log.read_text())):
            if self.process.poll() is not None or time.monotonic() > deadline:
                raise SystemExit(f"{words[0]} did not start:\n{log.read_text()}")
            time.sleep(0.05)
        self.announcement = found[1]

    def stop(self) -> None:
        self.process.stop()


class Node(Program):
    def __init__(self, folder: Path, tables: str, cleanup: contextlib.ExitStack) -> None:
        folder.mkdir()
        self.config = folder / "cluster.toml"
        self.config.write_text(f'[node]\nname = "{folder.name}"\ndata_dir = "{folder}/data"\nlisten = ["127.0.0.1:0"]\n{tables}')
        super().__init__([os.environ["EDGENODE"], "run", "--config", self.config], folder / "log", r"serving url=(\S+)\s", cleanup)
        self.url, self.address = self.announcement, self.announcement.partition("//")[2]

    def command(self, *words: str | Path) -> str:
        return run([os.environ["EDGENODE"], *words, "--config", self.config], {"HOME": str(self.config.parent)})


class Story:
    def __init__(self, work: Path, cleanup: contextlib.ExitStack) -> None:
        self.work, self.cleanup = work, cleanup
        self.tokens = {name: f"edgenode_{secrets.token_hex(16)}" for name in ("ci", "shop")}
        self.authority = work / "certificates/ca.crt"
        self.source = Path(shutil.copytree(ROOT / "examples/modules", work / "source"))
        mock: list[str | Path] = [CACHE / "bin" / GO_RELEASE / "upstream", "-state", work / "state", "-tree", f"modules={CACHE}/tree/{GO_RELEASE}/modules"]
        self.upstream = Program(mock, work / "upstream.log", r"(?m)^(\{.*\})\n", cleanup)
        self.proxy = json.loads(self.upstream.announcement)["proxies"]["modules"]
        self.sumdb = f'[[sumdb]]\nname = "{self.proxy["databaseName"]}"\nkey = "{self.proxy["databaseKey"]}"\n'
        self.office = self.start_office()
        self.links = [Link(int(self.office.address.partition(":")[2]), RATE) for _ in range(2)]
        self.shops = [self.start_shop(name, link) for name, link in zip(("shop-oslo", "shop-bergen"), self.links, strict=True)]

    def start_office(self) -> Node:
        tables = f'[go]\nupstreams = "{self.proxy["url"]}"\n{self.sumdb}url = "{self.proxy["databaseURL"]}"\n'
        tables += '[registry]\npublic = false\n[[registry.hosted]]\nname = "site"\n'
        self.authority.parent.mkdir()
        key = self.work / "tls.key"
        run([
            "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2",
            "-keyout", key, "-out", self.authority, "-subj", "/CN=head-office", "-addext", "subjectAltName=IP:127.0.0.1",
        ])
        tables += 'push = ["token:ci"]\npull = ["token:shop"]\n[fleet]\nrequire_login = true\n[access]\nchallenge = true\n'
        tables += f'[tls]\ncertificate_file = "{self.authority}"\nprivate_key_file = "{key}"\n'
        for name, token in self.tokens.items():
            tables += f'[[access.token]]\nname = "{name}"\nsha256 = "{hashlib.sha256(token.encode()).hexdigest()}"\n'
        return Node(self.work / "head-office", tables, self.cleanup)

    def start_shop(self, name: str, link: Link) -> Node:
        tables = f'[upstream]\nparent = "https://127.0.0.1:{link.port}"\n'
        token = self.work / f"{name}.token"
        token.touch(0o600)
        token.write_text(self.tokens["shop"])
        tables += f'parent_token_file = "{token}"\nca_files = ["{self.authority}"]\n'
        tables += f'{self.sumdb}[[access.rule]]\ncontent = "oci/site"\nwho = "anyone"\ngrant = "private"\n'
        tables += f'[fleet]\ntrusted_keys = ["{self.office.command("key").strip()}"]\ninterval = "2s"\n'
        return Node(self.work / name, tables, self.cleanup)

    def release(self, version: str) -> tuple[int, int]:
        """Returns the size of the image's layer, and the bytes that crossed one link."""
        say(f"CI builds release {version} with go, and pushes it to the head office with skopeo")
        lines = "".join(f'\tfmt.Println("till {version}:", {step})\n' for step in range(int(version[-1])))
        (self.source / "release.go").write_text(f'package main\n\nimport "fmt"\n\nfunc init() {{\n{lines}}}\n')
        trust = {"SSL_CERT_FILE": str(self.authority)}
        image, size = package(build(self.source, self.office.url, self.proxy["databaseKey"], trust))
        login = ["--dest-creds", f"ci:{self.tokens['ci']}", "--dest-cert-dir", str(self.authority.parent)]
        skopeo(*login, f"dir:{image}", f"docker://{self.office.address}/{IMAGE}")
        say(f"edgenode rollout create till --from {IMAGE} --from go.mod --to 'shop-*'")
        before = self.links[0].count
        print(self.office.command("rollout", "create", "till", "--from", IMAGE, "--from", self.source / "go.mod", "--to", "shop-*"), end="")
        print(self.office.command("rollout", "wait", "till", "--at-least", "2", "--timeout", "10m"), end="")
        return size, self.links[0].count - before

    def work_offline(self) -> None:
        say("The links are cut, and the head office and the module proxy are stopped")
        for link in self.links:
            link.cut()
        self.office.stop()
        self.upstream.stop()
        shop, pulled = self.shops[0], self.work / "pulled"
        skopeo("--src-tls-verify=false", f"docker://{shop.address}/{IMAGE}", f"dir:{pulled}")
        built = build(self.source, shop.url, self.proxy["databaseKey"], {})
        for what, program in ("pulled with skopeo", unpack(pulled)), ("built with an empty module cache", built):
            first = run([program]).partition(":")[0]
            if first != "till 4.2":
                raise SystemExit(f"the program that was {what} is not release 4.2: {first}")
            print(f"shop-oslo runs {first}, {what}")


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="edgenode-story-") as work, contextlib.ExitStack() as cleanup:
        say(f"Starting a head office, and two shops behind links of {RATE // 10**6} Mbit/s")
        story = Story(Path(work), cleanup)
        _, first = story.release("4.1")
        size, second = story.release("4.2")
        say("edgenode fleet")
        print(story.office.command("fleet"), end="")
        story.work_offline()
        say("Bytes over each shop's link")
        print(f"release 4.1, image and modules: {first / 1e6:.2f} MB")
        print(f"release 4.2: {second / 1e6:.2f} MB instead of {size / 1e6:.2f} MB; {1 - second / size:.0%} saved")


if __name__ == "__main__":
    main()
