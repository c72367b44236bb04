"""A mock of the part of GitHub's API that `gh release` uses, for one repository with at most one release."""

import json
import re
from urllib.parse import parse_qs, urlsplit

from upstreams import Server


class GitHub(Server):
    """`release` has the fields that the client has set, and `assets` maps file names to their content."""

    # gh accepts no port in the name of a host.
    port = 443

    def __init__(self, tls):
        self.tls, self.release, self.assets, self.numbers = tls, None, {}, {}
        super().__init__()

    def document(self):
        base = f"{self.url}/api/v3/repos/owner/repo/releases"
        assets = [{"id": self.numbers[name], "name": name, "url": f"{base}/assets/{self.numbers[name]}"} for name in self.assets]
        return {**self.release, "id": 1, "url": f"{base}/1", "upload_url": f"{base}/1/assets{{?name,label}}", "assets": assets}

    def answer(self, request):
        status, body = self.route(request.command, urlsplit(request.path), request.body)
        if isinstance(body, bytes):
            return status, {}, body
        return status, {"Content-Type": "application/json"}, json.dumps(body).encode()

    def route(self, method, url, body):
        path = url.path.partition("/releases")[2]
        if url.path == "/api/graphql":
            found = {"ref": {"id": "tag"}} if b"ref(" in body else {"release": self.release and {"databaseId": 1, "isDraft": self.release["draft"]}}
            return 200, {"data": {"repository": found}}
        if asset := re.fullmatch(r"/assets/(\d+)", path):
            [name] = (name for name, number in self.numbers.items() if number == int(asset[1]))
            content = self.assets[name]
            if method == "GET":
                return 200, content
            del self.assets[name]
            return 204, b""
        if path == "/1/assets":
            [name] = parse_qs(url.query)["name"]
            if name in self.assets:
                return 422, {"message": "Validation Failed"}
            self.assets[name] = body
            self.numbers.setdefault(name, len(self.numbers) + 1)
            return 201, {"name": name}
        if method in ("POST", "PATCH"):
            assert (method == "POST") == (self.release is None), "a second release for the tag"
            self.release = (self.release or {}) | json.loads(body)
            return 200, self.document()
        if not path:
            return 200, [self.document()] if self.release else []
        if not self.release or (path.startswith("/tags/") and self.release["draft"]):
            return 404, {"message": "Not Found"}
        return 200, self.document()
