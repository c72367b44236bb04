"""podman's settings from `edgenode clients configure`, read by skopeo, which has the same code for mirrors and signatures."""

import os
import tempfile

from harness import ROOT
from networks import isolate
from requirements import needs_root, needs_tools
from signing import SigningRegistry, client, sign
from test_machine_clients import DROP_IN, RootScenario
from upstreams import Image

LIBRARIES = ":".join(f"{ROOT}/.cache/clients/{top}/{os.uname().machine}-linux-gnu" for top in ("usr/lib", "lib"))


@needs_root
@needs_tools("clients/usr/bin/skopeo", "checkers/bin/cosign2")
class Skopeo(RootScenario):
    """The registries' names do not resolve, so only the node can serve a pull."""

    def pull(self, root, image):
        """Returns the names of the copied files, and the error."""
        target = self.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-"))
        options = ["--registries-conf", root / DROP_IN, "--insecure-policy", "--registries.d", root / "etc/containers/registries.d"]
        result = client("clients/usr/bin/skopeo", *options, "copy", f"docker://{image}", f"dir:{target}", LD_LIBRARY_PATH=LIBRARIES)
        return os.listdir(target), result.stderr

    def test_cosign_signatures_are_found_behind_the_mirror_and_other_ports_bypass_it(self):
        isolate(self)
        registry, image = self.serve(SigningRegistry()), Image("signed")
        registry.add("team/app", "1", image)
        sign(2, registry, image, "team/app")
        self.edge.configure(registry.table("a.test"))
        self.edge.start()
        attachments = "docker:\n  a.test/team:\n    use-sigstore-attachments: true\n"
        root = self.root({"usr/bin/skopeo": "", "etc/containers/certs.d/a.test:5000/ca.crt": "", "etc/containers/registries.d/own.yaml": attachments})
        self.clients("configure", root)
        # Debian 12's skopeo copies such a signature, but cannot verify it.
        self.assertIn("signature-1", self.pull(root, "a.test/team/app:1")[0])
        self.assertIn("pinging container registry a.test:5000", self.pull(root, "a.test:5000/app:1")[1])
        (root / "etc/containers/registries.d/zz-edgenode.yaml").unlink()
        self.assertEqual({"manifest.json", "signature-1"} & set(self.pull(root, "a.test/team/app:1")[0]), {"manifest.json"})
