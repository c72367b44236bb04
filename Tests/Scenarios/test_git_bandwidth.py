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
    samples = [(time.monotonic(), link.received)]
    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(work)
        while not result.done():
            time.sleep(0.05)
            samples.append((time.monotonic(), link.received))
    peak = max(last - first for start, first in samples for end, last in samples if 0 <= end - start <= seconds)
    return result.result(), peak / seconds


class GitBandwidth(ZoneScenario):
    def test_a_fetch_does_not_burst(self):
        lab, noise = self.lab(), random.Random(1)
        site = lab.site("shop", down=100e6)
        node = lab.node("edge", site, bandwidth=f'rate = "{RATE} B/s"')
        files = {f"part{number}": noise.randbytes(1_000_000) for number in range(3)}
        server = self.enterContext(closing(GitServer(lab, node.folder, files)))
        url = f"https://{server.address}:{server.listener.server_port}/{{name}}"
        node.more = f'[[go.git]]\nmodules = ["corp.test/*"]\nurl = "{url}"\n[[access.rule]]\ncontent = "go"\nwho = "anyone"\ngrant = "private"\n'
        node.set(upstream=f'ca_files = ["{node.folder}/ca.crt"]', go='upstreams = "off"')
        node.start()

        start = time.monotonic()
        body, peak = peak_rate(site.link, lambda: node.get("/corp.test/lib/@v/v1.0.0.zip"))
        seconds = time.monotonic() - start
        self.assertEqual(zipfile.ZipFile(io.BytesIO(body)).read("corp.test/lib@v1.0.0/part2"), files["part2"])
        self.assertLess(peak, 1.5 * RATE, f"in {seconds:.1f} s")
