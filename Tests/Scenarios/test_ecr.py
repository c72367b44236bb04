"""Logins to Amazon ECR, with a mock of its API that verifies signatures."""

import base64
import calendar
import hashlib
import json
import re
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from email.utils import formatdate

from buckets import KEY, REGION, SECRET, signature
from harness import Scenario, basic, token, token_table, wait_until
from upstreams import Image, Registry, Server

HOST, CI = f"123456789012.dkr.ecr.{REGION}.amazonaws.com", token("ci")
ACCESS = token_table("ci") + '[[access.rule]]\ncontent = ["oci"]\nwho = ["token:ci"]\ngrant = "private"\n'


class API(Server):
    """Issues passwords for `registry`. Its clock is `skew` seconds ahead."""

    def __init__(self, registry):
        self.registry, self.issued, self.lifetime, self.skew, self.session = registry, [], 43_200, 0, None
        super().__init__()
        self.listener.RequestHandlerClass.date_time_string = lambda _: formatdate(time.time() + self.skew, usegmt=True)

    def answer(self, request):
        pattern = r"AWS4-HMAC-SHA256 Credential=([^/]+)/(\S+), SignedHeaders=(\S+), Signature=(\w+)"
        key, scope, names, signed = re.fullmatch(pattern, request.headers["Authorization"]).groups()
        headers, now = {name: request.headers[name] for name in names.split(";")}, time.time() + self.skew
        expected = signature(request.command, request.path, "", headers, hashlib.sha256(request.body).hexdigest(), "ecr")
        sent = calendar.timegm(time.strptime(headers["x-amz-date"], "%Y%m%dT%H%M%SZ"))
        call = (request.command, request.headers.get_all("Content-Type"), headers["x-amz-target"], request.body)
        if key != KEY or headers.get("x-amz-security-token") != self.session:
            return self.error("UnrecognizedClientException")
        if (scope, signed) != expected or "host" not in headers or abs(sent - now) > 300:
            return self.error("InvalidSignatureException")
        if call != ("POST", ["application/x-amz-json-1.1"], "AmazonEC2ContainerRegistry_V20150921.GetAuthorizationToken", b"{}"):
            return self.error("UnknownOperationException")
        login = basic("AWS", uuid.uuid4().hex * 60)
        self.issued.append(login)
        self.registry.logins.add(login)
        entry = {"authorizationToken": login.split()[1], "expiresAt": now + self.lifetime}
        return 200, {}, json.dumps({"authorizationData": [entry]}).encode()

    def error(self, code):
        return 400, {}, json.dumps({"__type": code, "message": "the request is invalid"}).encode()


class Login(Scenario):
    def setUp(self):
        self.registry = self.serve(Registry([basic("nobody", "nothing")]))
        self.api, self.count = self.serve(API(self.registry)), 0

    def site(self, more="", name=HOST, secret=SECRET):
        node = self.node()
        aws = f'[aws]\naccess_key_id = "{KEY}"\nsecret_key_file = "{node.write("aws.secret", secret)}"\n'
        node.configure(ACCESS + aws + self.registry.table(name, f'ecr = true\necr_url = "{self.api.url}"\n{more}'))
        return node

    def image(self):
        self.count += 1
        self.registry.add("app", f"v{self.count}", image := Image(self.count))
        return image

    def pull(self, node, image, name=HOST):
        self.assertEqual(self.expect(node.ask("GET", f"/v2/{name}/app/manifests/{image.digest}", CI), 200).body, image.manifest)
        self.assertEqual(self.expect(node.ask("GET", f"/v2/{name}/app/blobs/{image.layer_digest}", CI), 200).body, image.layer)

    def doctor(self, node):
        findings = json.loads(node.command("doctor", "--json", check=False).stdout)
        return "\n".join(finding["text"] for finding in findings if finding["subject"] == "login")

    def test_one_password_serves_private_content_until_it_is_rejected(self):
        node, images = self.site(), [self.image() for _ in range(6)]
        node.start()
        with ThreadPoolExecutor(6) as pool:
            list(pool.map(lambda image: self.pull(node, image), images))
        self.assertEqual(len(self.api.issued), 1)
        for path in f"manifests/{images[0].digest}", f"blobs/{images[0].layer_digest}":
            self.expect(node.ask("GET", f"/v2/{HOST}/app/{path}"), 401)
        self.registry.logins.remove(self.api.issued[0])
        self.pull(node, self.image())
        self.assertEqual(len(self.api.issued), 2)
        self.assertEqual(self.doctor(node), f"{HOST} accepts this node's credentials")
        for secret in SECRET, base64.b64decode(self.api.issued[0].split()[1]).decode()[4:36]:
            self.assertNotIn(secret, node.log)

    def test_a_password_is_renewed_early_and_outlasts_an_outage(self):
        self.api.lifetime, node = 8, self.site()
        node.start()
        self.pull(node, self.image())
        start = time.monotonic()
        wait_until(lambda: self.pull(node, self.image()) or len(self.api.issued) == 2, "the password is renewed", 20)
        self.assertGreater(time.monotonic() - start, 2)
        self.api.hook = lambda request: self.api.error("ThrottlingException")
        wait_until(lambda: self.pull(node, self.image()) or "ThrottlingException" in node.log, "the renewal fails", 20)
        self.pull(node, self.image())
        self.assertEqual(self.registry.requests[-1][2], self.api.issued[1])
        self.assertEqual(len(self.api.requests), 3)

    def test_the_environment_is_enough_and_the_clock_may_be_wrong(self):
        self.api.skew, self.api.session, node = 7200, "session/token+1==", self.node()
        node.environment |= {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_SESSION_TOKEN": self.api.session}
        node.environment["AWS_ENDPOINT_URL_ECR"] = self.api.url
        node.configure(ACCESS + self.registry.table("ecr.test", f'ecr = true\necr_region = "{REGION}"'))
        node.start()
        self.pull(node, self.image(), "ecr.test")
        self.assertEqual((len(self.api.requests), len(self.api.issued)), (2, 1))

    def test_failures_are_named(self):
        node, image = self.site(secret="wrong"), self.image()
        node.start()
        for _ in range(3):
            self.assertNotEqual(node.ask("GET", f"/v2/{HOST}/app/manifests/{image.digest}", CI).status, 200)
        self.assertEqual(len(self.api.requests), 1)
        for text in node.log, self.doctor(node):
            self.assertRegex(text, f"ECR login for {HOST} failed: .*InvalidSignatureException: the secret key")
        self.assertIn("region (us-east-2) is wrong", self.doctor(self.site('ecr_region = "us-east-2"')))
        self.api.hook = lambda request: self.api.error("com.amazon#AccessDeniedException")
        self.assertIn("ecr:GetAuthorizationToken", self.doctor(self.site()))
        self.api.hook = lambda request: (200, {}, b"<html>")
        self.assertIn("contains no password", self.doctor(self.site()))
        node.configure(self.registry.table(HOST, f'ecr = true\necr_url = "{self.api.url}"'))
        node.stop()
        self.assertIn("no AWS credentials", self.doctor(node))

    def test_configuration_errors(self):
        for node, text in [
            (self.site(name="ecr.test"), "set ecr_region"),
            (self.site('ecr_region = "eu/west"'), "specify a region"),
            (self.site('credential_helper = "pass"'), "set only one"),
        ]:
            result = node.command("config", "check", check=False)
            self.assertEqual(result.returncode, 78)
            self.assertIn(text, result.stderr)
