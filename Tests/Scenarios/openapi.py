"""An HTTP client that checks each request and response against docs/reference/openapi.yaml."""

import http.client
import json
import sys
from collections import namedtuple
from contextlib import closing
from functools import cache
from urllib.parse import urlencode, urlsplit

from harness import ROOT, Reply

# Debian's python3-jsonschema and python3-yaml, for an interpreter other than Debian's.
DEBIAN_PACKAGES = "/usr/lib/python3/dist-packages"
Operation = namedtuple("Operation", "method path definition")


def strict(value):
    """Forbids undocumented fields. The file itself allows them, so that clients accept later releases."""
    if isinstance(value, list):
        return [strict(item) for item in value]
    if not isinstance(value, dict):
        return value
    closed = {"additionalProperties": False} if "properties" in value else {}
    return closed | {key: strict(item) for key, item in value.items()}


@cache
def document():
    sys.path.append(DEBIAN_PACKAGES)
    import yaml

    return strict(yaml.safe_load((ROOT / "docs/reference/openapi.yaml").read_text()))


def operations():
    return {
        definition["operationId"]: Operation(method.upper(), path, definition)
        for path, item in document()["paths"].items()
        for method, definition in item.items()
        if method != "servers"
    }


def resolve(value):
    if "$ref" not in value:
        return value
    kind, name = value["$ref"].split("/")[2:]
    return document()["components"][kind][name]


def component(name):
    return document()["components"]["schemas"][name]


def validate(value, schema, what):
    root = {**schema, "components": document()["components"]}
    from jsonschema import Draft202012Validator

    errors = [cause for error in Draft202012Validator(root).iter_errors(value) for cause in error.context or [error]]
    assert not errors, f"{what} differs from openapi.yaml: " + "; ".join(f"{error.json_path}: {error.message}" for error in errors)
    return value


class ControlPort:
    """The loopback port of a node's commands, with the interface of `Node.ask`."""

    def __init__(self, node):
        run = json.loads(next(node.folder.rglob("run.json")).read_text())
        self.port, self.login = urlsplit(run["control"]).port, "Bearer " + run["token"]

    def ask(self, method, path, login=None, body=None, headers=None):
        """Of a backup call, returns only the message, because a lease can follow it without end."""
        with closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=120)) as connection:
            connection.request(method, path, body, {**({"Authorization": login} if login else {}), **(headers or {})})
            response = connection.getresponse()
            is_message = response.status == 200 and "/backup/" in path and not path.endswith("/read")
            return Reply(response.status, response.headers, response.read(int.from_bytes(response.read(8), "big") if is_message else None))


class Client:
    """Calls operations by their IDs, and adds those that succeed to the set `succeeded`."""

    def __init__(self, server, login, succeeded):
        self.server, self.login, self.succeeded = server, login, succeeded

    def __call__(self, operation, parameters=None, body=None, status=200):
        """Returns the decoded response; of JSON lines, the last."""
        method, path, definition = operations()[operation]
        declared = {parameter["name"]: parameter for parameter in map(resolve, definition.get("parameters", []))}
        values = {"path": {}, "query": {}, "header": {}}
        for name, value in (parameters or {}).items():
            validate(value, declared[name]["schema"], f"the parameter {name} of {operation}")
            values[declared[name]["in"]][name] = json.dumps(value) if isinstance(value, bool) else value
        if body is not None:
            [(media_type, content)] = definition["requestBody"]["content"].items()
            values["header"]["Content-Type"] = media_type
            if not isinstance(body, bytes):
                validate(body, content["schema"], f"the request of {operation}")
                body = json.dumps(body) if media_type == "application/json" else urlencode(body)
        target = f"{path.format(**values['path'])}?{urlencode(values['query'], doseq=True)}".rstrip("?")
        reply = self.server.ask(method, target, self.login, body, values["header"])
        assert reply.status == status, f"{operation}: {reply.status} {reply.body[:600]}"
        result = decode(operation, reply)
        if status < 400 and not (isinstance(result, dict) and "error" in result):
            self.succeeded.add(operation)
        return result


def decode(operation, reply):
    """Validates a response. Its status must be listed, and not only covered by `default`."""
    responses, what = operations()[operation].definition["responses"], f"the response {reply.status} of {operation}"
    assert str(reply.status) in responses, f"openapi.yaml lacks {what}"
    response = resolve(responses[str(reply.status)])
    assert all(name in reply.headers for name in response.get("headers", {})), f"{what} lacks a header"
    if "content" not in response:
        assert not reply.body, f"{what} has a body"
        return None
    media_type = reply.headers.get("Content-Type", "").split(";")[0]
    assert media_type in response["content"], f"{what} has the type {media_type!r}"
    if "json" not in media_type:
        return reply.body
    texts = reply.body.splitlines() if media_type == "application/jsonl" else [reply.body]
    return [validate(json.loads(text), response["content"][media_type]["schema"], what) for text in texts][-1]
