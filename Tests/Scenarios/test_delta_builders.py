"""Images from BuildKit and buildah reach containerd 2 as deltas (docs/bandwidth.md)."""

import io
import sys
import tarfile
import tempfile
from pathlib import Path

from harness import ROOT, wait_until
from layer_updates import APP, UpdateScenario, changed, metric
from networks import isolate
from requirements import needs_root
from upstreams import MANIFEST, digest_of

sys.path.insert(0, str(ROOT / "scripts"))
from bench.container_tools import CLIENTS, Builder, pull_with_containerd

FILES = 6


@needs_root
class RealImages(UpdateScenario):
    def setUp(self):
        isolate(self)
        super().setUp()
        self.builds = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        program = (CLIENTS / "usr/bin/skopeo").read_bytes()
        parts = [program[number << 20 : number + 1 << 20] for number in range(FILES)]
        self.old = [self.tar(1, number, part) for number, part in enumerate(parts)]
        self.new = [self.tar(2, number, changed(part)) for number, part in enumerate(parts)]

    def tar(self, build, number, data):
        path = self.builds / f"{build}-{number}.tar"
        with tarfile.open(path, "w") as archive:
            entry = tarfile.TarInfo(f"library-{number}")
            entry.size, entry.mtime = len(data), 1_700_000_000 + build
            archive.addfile(entry, io.BytesIO(data))
        return path

    def share(self, builder, old, new, range_size=0):
        """Returns the bytes over the link for the second image, as a share of its last layer."""
        source = self.registry()
        # With a bandwidth limit, the site prefers fewer bytes even over loopback.
        shop, link = self.site(self.node(self.upstream(source)), '[bandwidth]\nrate = "1 Gbit/s"\n')
        for tag, contents in ("v1", old), ("v2", new):
            image = builder.build(contents, Path(tempfile.mkdtemp(dir=self.builds), "layout"))
            source.blobs.update({("app", blob.digest): blob.content.read_bytes() for blob in (image.config, *image.layers)})
            for reference in tag, digest_of(image.manifest):
                source.manifests["app", reference] = (MANIFEST, image.manifest)
            before = link.count
            pull_with_containerd(f"127.0.0.1:{shop.port}/{APP}:{tag}", range_size)
            wait_until(lambda: metric(shop, "ingests_in_flight") == 0, "the layers are stored")
        return (link.count - before) / image.layers[-1].size

    def test_a_fix_as_a_layer_on_top(self):
        self.assertLess(self.share(Builder("BuildKit"), [self.old], [self.old, self.new]), 0.03)

    def test_joined_layers(self):
        self.assertLess(self.share(Builder("buildah"), [[tar] for tar in self.old], [self.new]), 0.03)

    def test_parallel_ranges(self):
        self.assertLess(self.share(Builder("BuildKit"), [self.old], [self.new], range_size=256 << 10), 0.03)

    def test_zstd(self):
        for builder, limit in {
            Builder("BuildKit", "zstd"): 0.06,
            Builder("buildah", "zstd:chunked"): 0.06,
            Builder("BuildKit", "zstd", 9): 0.5,
        }.items():
            with self.subTest(str(builder)):
                self.assertLess(self.share(builder, [self.old], [self.new]), limit)
