"""Immutable tags protect everything that they reach, and large input is bounded or refused before it is read."""

import json
import socket
from concurrent.futures import ThreadPoolExecutor

from harness import Scenario
from upstreams import INDEX, Image, Index, Registry, descriptor, digest_of

HOSTED = '[[registry.hosted]]\nname = "site"\npush = ["anyone"]\nimmutable_tags = ["v*"]\n'


class Immutability(Scenario):
    def test_nothing_that_an_immutable_tag_reaches_can_change(self):
        site = self.node(HOSTED)
        platform, spare = Image("platform", mediaType=None), Image("spare")
        inner = Index(platform)
        outer = Index(inner)
        for reference, image in [(platform.digest, platform), (inner.digest, inner), ("v1", outer), ("dev", spare)]:
            self.expect(site.push("site/app", reference, image), 201)
        manifests = [image.digest for image in (platform, inner, outer)]
        for digest in manifests + list(platform.blobs):
            self.expect(site.ask("DELETE", f"/v2/site/app/blobs/{digest}"), 409)
        for digest in manifests:
            self.expect(site.ask("DELETE", f"/v2/site/app/manifests/{digest}"), 409)
        path = f"/v2/site/app/manifests/{platform.digest}"
        self.expect(site.ask("PUT", path, body=platform.manifest, headers={"Content-Type": INDEX}), 409)
        for image in (platform, outer, spare):
            self.expect(site.upload("site/app", image.manifest), 201)
            self.expect(site.upload("site/other", image.manifest), 201)
            self.expect(site.ask("POST", f"/v2/site/app/blobs/uploads/?mount={image.digest}&from=site/other"), 201)
            reply = self.expect(site.ask("GET", f"/v2/site/app/manifests/{image.digest}"), 200)
            self.assertEqual(reply.headers["Content-Type"], image.type)
        self.expect(site.ask("DELETE", f"/v2/site/app/blobs/{spare.digest}"), 404)
        self.expect(site.ask("DELETE", f"/v2/site/app/manifests/{spare.digest}"), 202)
        self.expect(site.ask("DELETE", f"/v2/site/app/blobs/{spare.layer_digest}"), 202)


class Limits(Scenario):
    def test_oversized_uploads_are_refused_before_the_first_byte(self):
        site = self.node('[store]\ncapacity = "64 MiB"\n' + HOSTED)
        requests = [
            ("PUT /v2/site/app/manifests/1", (8 << 20) + 1, 413),
            (f"POST /v2/site/app/blobs/uploads/?digest={digest_of(b'x')}", 65 << 20, 507),
        ]
        for line, length, status in requests:
            with socket.create_connection(("127.0.0.1", site.port), timeout=120) as connection:
                head = f"{line} HTTP/1.1\r\nHost: node\r\nContent-Length: {length}\r\nExpect: 100-continue\r\n\r\n"
                connection.sendall(head.encode())
                self.assertEqual(connection.makefile("rb").readline().split()[1], str(status).encode())

    def test_every_tag_of_a_push_is_set(self):
        site, image = self.node(HOSTED), Image("a")
        tags = sorted(f"t{number}" for number in range(200))
        self.expect(site.push("site/app", f"{image.digest}?tag=" + "&tag=".join(tags), image), 201)
        self.assertEqual(json.loads(site.ask("GET", "/v2/site/app/tags/list").body)["tags"], tags)

    def test_many_large_manifests_at_once_take_bounded_memory(self):
        registry = self.serve(Registry())
        site, subject = self.node(HOSTED + registry.table("far.test")), Image("subject")
        annotations = {f"{number:x}": "" for number in range(600_000)}
        reference = descriptor(subject.manifest, subject.type)
        images = [Image(f"large {number}", annotations=annotations, subject=reference) for number in range(10)]
        for number, image in enumerate(images):
            registry.add(f"app{number}", "1", image)
        before = site.peak_memory
        with ThreadPoolExecutor(10) as pool:
            pushes = pool.map(lambda n: site.push(f"site/app{n}", "1", images[n]).status, range(10))
            self.assertEqual(set(pushes), {201})
            pulls = pool.map(lambda n: site.ask("GET", f"/v2/far.test/app{n}/manifests/1").body, range(10))
            self.assertTrue(list(pulls) == [image.manifest for image in images])
        self.expect(site.push("site/app0", "2", images[1]), 201)
        path, pages = f"/v2/site/app0/referrers/{subject.digest}", []
        while path:
            reply = site.ask("GET", path)
            pages.append([entry["annotations"] == annotations for entry in json.loads(reply.body)["manifests"]])
            path = reply.headers.get("Link", "").partition(">")[0][1:]
        self.assertEqual(pages, [[True], [True]])
        print(f"peak memory: {before} MiB before, {site.peak_memory} MiB after")
        self.assertLess(site.peak_memory - before, 350)
