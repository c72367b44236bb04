"""The rules of docs/hosting/reference/access.md#who-may-do-what, written down a second time. Shares nothing with the program."""

from collections import namedtuple

ROLES = ["viewer", "operator", "admin"]
GRANTS = ["nothing", "public", "private", "push", "delete"]

# `principal` is "user:NAME", "token:NAME", "oidc:PROVIDER" or None. `has_account`: its login is one of the upstream
# registries. `labels`: its groups, claims and networks, as rules name them. `unknown`: the labels that it may or may not
# have. `headers`: what else it sends.
Caller = namedtuple("Caller", "name header principal role has_account labels unknown headers", defaults=(None, None, False, (), (), None))
Rule = namedtuple("Rule", "content who give")
# The lists of a table that accepts pushes; `kind` is "hosted" or "upstream".
Table = namedtuple("Table", "content kind pull push delete")


def is_named(caller, who):
    if who in ("anyone", caller.principal, *caller.labels):
        return True
    if caller.role is None:
        return False
    if who.startswith("role:"):
        return ROLES.index(caller.role) >= ROLES.index(who[5:])
    return who == "users"


def covers(pattern, name):
    return pattern == "*" or f"{name}/".startswith(f"{pattern}/")


def rights(rules, tables, caller, name):
    """Returns a subset of: public, private, push, delete, admin. `name` begins with oci/ or go/."""
    if caller.unknown:
        possible = [caller.labels, *([*caller.labels, label] for label in caller.unknown)]
        return set.intersection(*(rights(rules, tables, caller._replace(labels=labels, unknown=()), name) for labels in possible))
    matching = [rule for rule in rules if covers(rule.content, name) and is_named(caller, rule.who)]
    rule = matching[0] if matching else Rule("*", "anyone", "public")
    granted = set(GRANTS[1 : GRANTS.index(rule.give) + 1])
    table = next((table for table in tables if covers(table.content, name)), None)

    def is_catch_all(rule):
        return rule.who == "anyone" and "/" not in rule.content

    def is_listed(entries):
        return any(is_named(caller, who) and (rule.give != "nothing" or who != "anyone") for who in entries)

    particular = next((rule for rule in matching if not is_catch_all(rule)), None)
    is_denied = rule.give == "nothing" and (not is_catch_all(rule) or (particular and particular.give == "nothing"))
    if table and not is_denied:
        readers = table.pull + table.push + table.delete
        if table.kind == "upstream":
            is_limited = rule.give == "public" and "/" in rule.content
            readers = [] if is_limited else [who for who in readers if who != "anyone"]
        if is_listed(readers):
            granted |= {"public", "private"}
        if is_listed(table.push):
            granted |= {"public", "push"}
        if is_listed(table.delete):
            granted.add("delete")
    if granted and caller.role in ("operator", "admin"):
        granted.add("admin")
    return granted
