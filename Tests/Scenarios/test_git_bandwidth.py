"""A Git fetch under a bandwidth limit, measured on the site's link (docs/go-modules.md)."""

import io
import random
import subprocess
import time
import zipfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from test_git import GitServer as LocalGitServer
from zones import ZoneScenario

RATE = 500_000


class GitServer(LocalGitServer):
    """Serves the repository `lib` on the upstream's machine."""

    def __init__(self, lab, folder, files):
        self.address = lab.upstream.address
        with lab.upstream.host.inside():
            super().__init__(folder)
        (folder / "lib").mkdir()
        for name, content in {"go.mod": b"module corp.test/lib\n", **files}.items():
            (folder / "lib" / name).write_bytes(content)
        for command in "init -q", "add .", "commit -qm first", "tag v1.0.0", "repack -qad":
            options = ["-c", "user.name=test", "-c", "user.email=test@corp.test", "-c", "core.compression=0"]
            subprocess.run(["git", *options, "-C", folder / "lib", *command.split()], check=True, capture_output=True)


def peak_rate(link, work, seconds=2):
    """Returns the result of `work`, and the most bytes per second that came down the link in any `seconds` meanwhile."""
    samples = []
    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(work)
        while not result.done():
            time.sleep(0.05)
            samples.append((time.monotonic(), link.received, time.monotonic()))
    peak = max(last - first for start, first, _ in samples for _, last, end in samples if end - start <= seconds)
    return result.result(), peak / seconds


class GitScenario(ZoneScenario):
    def setUp(self):
        self.wan, noise = self.lab(), random.Random(1)
        self.site = self.wan.site("shop", down=100e6)
        self.edge = self.wan.node("edge", self.site, bandwidth=f'rate = "{RATE} B/s"')
        self.files = {f"part{number}": noise.randbytes(RATE) for number in range(4)}
        self.server = self.enterContext(closing(GitServer(self.wan, self.edge.folder, self.files)))
        self.url = f"https://{self.server.address}:{self.server.listener.server_port}/"

    def fetch(self, url):
        """Returns the seconds that the module takes, and the peak rate on the link."""
        self.edge.more = f"""[[go.git]]
            modules = ["corp.test/*"]
            url = "{url}{{name}}"
            [[access.rule]]
            content = "go"
            who = "anyone"
            grant = "private"
            """
        self.edge.set(upstream=f'ca_files = ["{self.edge.folder}/ca.crt"]', go='upstreams = "off"')
        self.edge.start()
        start = time.monotonic()
        body, peak = peak_rate(self.site.link, lambda: self.edge.get("/corp.test/lib/@v/v1.0.0.zip"))
        self.assertEqual(zipfile.ZipFile(io.BytesIO(body)).read("corp.test/lib@v1.0.0/part3"), self.files["part3"])
        return time.monotonic() - start, peak


class Direct(GitScenario):
    def test_a_fetch_does_not_burst(self):
        _, peak = self.fetch(self.url)
        self.assertLess(peak, 1.4 * RATE)
        self.assertGreater(peak, 0.7 * RATE)


class Indirect(GitScenario):
    def test_a_fetch_from_a_rewritten_url_keeps_the_limit(self):
        self.edge.write(".gitconfig", f'[url "{self.url}"]\ninsteadOf = https://git.test/\n')
        seconds, _ = self.fetch("https://git.test/")
        self.assertGreater(seconds, 3.5)

    def test_a_fetch_over_another_protocol_keeps_the_limit(self):
        self.edge.write(".gitconfig", f'[url "file://{self.edge.folder}/"]\ninsteadOf = {self.url}\n')
        seconds, _ = self.fetch(self.url)
        self.assertGreater(seconds, 3.5)
