"""Requests that exceed the limits of docs/reference/http.md are refused, and callers are authorized first."""

import json
import re

from harness import basic
from sites import SiteScenario
from upstreams import MANIFEST, Image

ROLLOUT = "/api/v1/rollouts/app"


def draft(targets=("shop-*",), canaries=(), **fields):
    delivery = {"targets": list(targets), "canaries": list(canaries)}
    return json.dumps({"images": [{"name": "site/app:1"}], "files": [], "canary_seconds": 0, "delivery": delivery, **fields})


class Limits(SiteScenario):
    def test_each_refusal_names_its_limit(self):
        hq, image = self.head_office(), Image("app")
        admin = basic("any", re.search(r"admin token +(\S+)", hq.setup_output)[1])
        self.expect(hq.push("site/app", "1", image, hq.ci), 201)
        shops = [f"shop-{number}" for number in range(257)]
        layer = {"digest": image.digest, "size": 1}
        for path, login, body, status, reason in [
            (ROLLOUT, hq.ci, draft(settings="a." * 100_000 + "a = 1"), 400, "nested more than 32 levels"),
            (ROLLOUT, admin, draft(settings="[" + "a." * 100_000 + "a]"), 400, "nested more than 32 levels"),
            (ROLLOUT, admin, draft(settings="a = [" + "1," * 10_000 + "]"), 400, "more than 10000 keys"),
            (ROLLOUT, admin, draft(settings="#" * (1 << 21)), 400, "settings is longer than 1048576 bytes"),
            (ROLLOUT, hq.ci, draft(settings="not TOML"), 403, "admin is required for a rollout with settings"),
            (ROLLOUT, hq.ci, draft(targets=shops), 400, "targets has more than 256 entries"),
            (ROLLOUT, hq.ci, draft(targets=["*," * 16 + "*"]), 400, "selector of sites has more than 16 terms"),
            (ROLLOUT, hq.ci, draft(images=[{"name": "site/app:" + "*," * 16 + "*"}]), 422, "tag selector has more than 16 terms"),
            (ROLLOUT + "/plan", hq.ci, draft(canaries=shops), 400, "canaries has more than 256 entries"),
            (ROLLOUT, hq.ci, draft(images=[{"name": "site/app:1"}] * 1001), 400, "images has more than 1000 entries"),
            (ROLLOUT, hq.ci, draft(files=["go/a"] * 20_001), 400, "files has more than 20000 entries"),
            (ROLLOUT, hq.ci, draft().encode("utf-16-le"), 400, "must be UTF-8"),
            (ROLLOUT, None, "[" * 1000, 401, "credentials"),
            ("/api/v1/sites", admin, json.dumps({"action": "add", "name": "a", "labels": shops}), 400, "labels has more than 256"),
            ("/api/v1/sites", hq.ci, "[" * 1000, 403, "admin is required"),
            ("/api/v1/sites/join", None, "[" * 1000, 400, "nested more than 16 levels"),
            ("/client-config?" + "&".join(["url=http://a"] * 513), None, None, 414, "more than 512 parameters"),
        ]:
            with self.subTest(reason):
                self.assertIn(reason, self.expect(hq.ask("POST", path, login, body), status).body.decode())
        unknown = draft(settings="".join(f"key{number} = 1\n" for number in range(9000)))
        self.assertEqual(self.expect(hq.ask("POST", ROLLOUT, admin, unknown), 400).body.count(b"unknown section"), 100)
        manifest = json.dumps({"schemaVersion": 2, "config": layer, "layers": [layer] * 20_001})
        refused = self.expect(hq.ask("PUT", "/v2/site/app/manifests/2", hq.ci, manifest, {"Content-Type": MANIFEST}), 400)
        self.assertIn(b"more than 20000 layers", refused.body)
        self.expect(hq.ask("POST", ROLLOUT, hq.ci, draft(targets=shops[:256])), 200)
