"""Pushes and pulls work if a load balancer sends every request to another node."""

import itertools
import json
import os
import signal
import socket
from concurrent.futures import ThreadPoolExecutor

from cluster import ClusterScenario
from harness import token, token_table, wait_until
from upstreams import Image, digest_of

HOSTED = '[[registry.hosted]]\nname = "site"\npush = ["anyone"]\nreplicas = 2\n'
UPLOADS = "/v2/site/app/blobs/uploads/"


class Balancer:
    def __init__(self, nodes):
        self.nodes = itertools.cycle(nodes)

    def ask(self, *words, **options):
        return next(self.nodes).ask(*words, **options)


def chunk(first, data):
    return {"body": data, "headers": {"Content-Range": f"{first}-{first + len(data) - 1}"}}


class Balanced(ClusterScenario):
    def begin(self, front, login=None):
        return self.expect(front.ask("POST", UPLOADS, login), 202).headers["Location"]

    def expect_error(self, reply, status, code):
        self.assertEqual(json.loads(self.expect(reply, status).body)["errors"][0]["code"], code)

    def single(self, front, blob):
        return front.ask("POST", f"{UPLOADS}?digest={digest_of(blob)}", body=blob)

    def monolithic(self, front, blob):
        return front.ask("PUT", f"{self.begin(front)}?digest={digest_of(blob)}", body=blob)

    def streamed(self, front, blob):
        parts = (blob[start : start + 100_000] for start in range(0, len(blob), 100_000))
        reply = self.expect(front.ask("PATCH", self.begin(front), body=parts), 202)
        self.assertEqual(reply.headers["Range"], f"0-{len(blob) - 1}")
        return front.ask("PUT", f"{reply.headers['Location']}?digest={digest_of(blob)}")

    def chunked(self, front, blob):
        location, size = self.begin(front), len(blob) // 4
        for start in range(0, 3 * size, size):
            reply = self.expect(front.ask("PATCH", location, **chunk(start, blob[start : start + size])), 202)
            location = reply.headers["Location"]
            self.assertEqual(self.expect(front.ask("GET", location), 204).headers["Range"], f"0-{start + size - 1}")
        return front.ask("PUT", f"{location}?digest={digest_of(blob)}", **chunk(3 * size, blob[3 * size :]))

    def put_and_pull(self, front, repository, tag, image):
        path = f"/v2/{repository}/manifests/{tag}"
        self.expect(front.ask("PUT", path, body=image.manifest, headers={"Content-Type": image.type}), 201)
        self.assertEqual(self.expect(front.ask("GET", path), 200).body, image.manifest)
        for digest, blob in image.blobs.items():
            self.assertTrue(self.expect(front.ask("GET", f"/v2/{repository}/blobs/{digest}"), 200).body == blob)

    def test_every_request_goes_to_the_next_node(self):
        nodes = self.cluster(3, HOSTED)
        front = Balancer(nodes)
        for upload in (self.single, self.monolithic, self.streamed, self.chunked):
            with self.subTest(upload.__name__):
                image = Image(upload.__name__, os.urandom(1_500_000))
                for digest, blob in image.blobs.items():
                    self.expect(front.ask("HEAD", f"/v2/site/app/blobs/{digest}"), 404)
                    self.assertEqual(self.expect(upload(front, blob), 201).headers["Docker-Content-Digest"], digest)
                    self.expect(front.ask("HEAD", f"/v2/site/app/blobs/{digest}"), 200)
                self.put_and_pull(front, "site/app", "latest", image)

        with self.subTest("mount"):
            image = Image("mounted")
            for digest, blob in image.blobs.items():
                self.expect(self.single(front, blob), 201)
                self.expect(front.ask("POST", f"/v2/site/copy/blobs/uploads/?mount={digest}&from=site/app"), 201)
            self.put_and_pull(front, "site/copy", "1", image)
            self.expect(front.ask("POST", f"{UPLOADS}?mount={digest_of(b'absent')}&from=site/copy"), 202)

        with self.subTest("more uploads than a peer accepts calls"), ThreadPoolExecutor(80) as pool:
            blobs = {self.begin(nodes[0]): os.urandom(70_000) for _ in range(80)}
            replies = pool.map(lambda at: nodes[1].ask("PUT", f"{at}?digest={digest_of(blobs[at])}", body=blobs[at]), blobs)
            self.assertEqual({reply.status for reply in replies}, {201})

    def test_errors_are_those_of_a_local_upload(self):
        owner, other = self.cluster(2, HOSTED + 'quota = "1 MiB"\n')

        def answers(node):
            seen = []

            def ask(method, location, query="", **options):
                reply = node.ask(method, location + query, **options)
                seen.append((reply.status, reply.headers["Range"], reply.body))

            location = self.begin(owner)
            ask("PATCH", location, **chunk(0, b"12345"))
            ask("PATCH", location, **chunk(9, b"gap"))
            ask("PATCH", location, body=b"abc", headers={"Content-Range": "5-99"})
            ask("PATCH", location, body=b"abc", headers={"Content-Range": "five"})
            ask("GET", location.replace("/app/", "/other/"))
            ask("PUT", location, f"?digest={digest_of(b'other')}")
            ask("GET", location)
            location = self.begin(owner)
            ask("DELETE", location)
            ask("PATCH", location, body=b"late")
            location = self.begin(owner)
            ask("PATCH", location, headers={"Content-Length": str(2 << 20), "Expect": "100-continue"})
            ask("GET", location)
            return seen

        local = answers(owner)
        self.assertEqual([answer[0] for answer in local], [202, 416, 400, 400, 404, 400, 404, 204, 404, 403, 404])
        self.assertEqual(answers(other), local)

        # The bytes of a request that is cut short are kept.
        location, blob = self.begin(owner), os.urandom(400_000)
        with socket.create_connection(("127.0.0.1", other.port), timeout=120) as connection:
            head = f"PATCH {location} HTTP/1.1\r\nHost: node\r\nContent-Length: {len(blob)}\r\n\r\n"
            connection.sendall(head.encode() + blob[:300_000])
            wait_until(lambda: owner.ask("GET", location).headers["Range"] != "0-0", "the first piece arrives")
            connection.shutdown(socket.SHUT_WR)
            connection.recv(1)
        wait_until(lambda: other.ask("GET", location).headers["Range"] == "0-299999", "the rest arrives")
        self.expect(other.ask("PUT", f"{location}?digest={digest_of(blob)}", **chunk(300_000, blob[300_000:])), 201)

    def test_rights_and_an_unreachable_owner(self):
        tables = token_table("ci") + token_table("guest")
        for name, pusher in (("site", "ci"), ("guests", "guest")):
            tables += f'[[registry.hosted]]\nname = "{name}"\npush = ["token:{pusher}"]\nreplicas = 2\n'
        owner, other = self.cluster(2, tables)
        ci, blob = token("ci"), os.urandom(3 << 20)
        self.expect(owner.upload("site/app", b"secret", ci), 201)
        mount = f"/v2/guests/app/blobs/uploads/?mount={digest_of(b'secret')}&from=site/app"
        self.expect(other.ask("POST", mount, token("guest")), 202)
        location = self.begin(owner, ci)
        self.expect(other.ask("PATCH", location, body=b"x"), 401)
        self.expect(other.ask("PATCH", location, token("guest"), b"x"), 403)
        self.expect(other.ask("PATCH", location, ci, blob), 202)

        # The upload continues after a restart of its node.
        owner.process.send_signal(signal.SIGTERM)
        owner.process.wait()
        self.expect_error(other.ask("GET", location, ci), 404, "BLOB_UPLOAD_UNKNOWN")
        owner.start()
        wait_until(lambda: other.ask("GET", location, ci).status == 204, "the owner is back")
        self.expect(other.ask("PUT", f"{location}?digest={digest_of(blob)}", ci), 201)

        location = self.begin(owner, ci)
        owner.stop()
        self.expect_error(other.ask("PATCH", location, ci, b"x"), 404, "BLOB_UPLOAD_UNKNOWN")
        self.expect(other.ask("PUT", f"{self.begin(other, ci)}?digest={digest_of(b'x')}", ci, b"x"), 201)
