"""The declarations of operator routes and admin calls in the sources."""

import re
from collections import namedtuple

from harness import ROOT

ADMIN_PREFIX = "/api/v1/admin/"
# `path` is written as in openapi.yaml. `audit` is the start of the audit rule, such as `.record`.
Declaration = namedtuple("Declaration", "method path audit")
CREATION = re.compile(r"\bOperatorRoute(?:<[^=(]*>)?\s*(?:\(|\.init\(|=\s*\.init\()")
ARGUMENTS = re.compile(r'\s*(?:\.(\w+),\s*"([^"]+)"|admin: "([^"]+)").*?\baudit:\s*([.\w]+)', re.DOTALL)


def declarations_in(source):
    for creation in CREATION.finditer(source):
        arguments = ARGUMENTS.match(source, creation.end())
        assert arguments, f"a route's method and path must be literals: {source[creation.start():creation.end() + 80]}"
        method, path, admin_call, audit = arguments.groups()
        if admin_call:
            yield Declaration("POST", ADMIN_PREFIX + admin_call, audit)
        else:
            yield Declaration(method.upper(), path.replace("*}", "}"), audit)


def declarations():
    return [found for path in (ROOT / "Sources").rglob("*.swift") for found in declarations_in(path.read_text())]
