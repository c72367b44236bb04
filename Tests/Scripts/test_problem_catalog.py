"""The catalog of problems, compared with the code that raises them and with the alert rules. It needs no build."""

import re
import unittest
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CATALOG = sorted(ROOT.glob("Sources/*/*Problems/Catalog/*.swift"))
SEVERITIES = {"event", "warning", "error", "critical", "fatal"}
PLAIN_LITERAL = re.compile(r'"""\n(?P<long>(?:[^\\]|\\[^(])*?)\n *"""|"(?P<short>(?:[^"\\]|\\[^(])*)"')
PLACEHOLDER = re.compile(r"\{([a-z]+)(?::[a-z ]+)?\}")

# The node does not watch its configuration, so a remedy that changes a setting must say how the change takes effect.
CHANGES_SETTING = re.compile(
    r"(?:set|raise|correct(?: it in)?|add it to) (?:replicas|(?:access|cluster|fleet|go|keep|node|registry|store|upstream|vulndb)\.[a-z_]+)"
    r"|remove that setting|add (?:an? |the registry as a )\[\["
)
APPLIES_SETTING = re.compile("reload|restart|edgenode site config")


def end_of_string(text, start):
    quote = '"""' if text.startswith('"""', start) else '"'
    position = start + len(quote)
    while not text.startswith(quote, position):
        if text.startswith("\\(", position):
            position = split(text, position + 1)[1]
        else:
            position += 2 if text[position] == "\\" else 1
    return position + len(quote)


def split(text, start):
    """Returns the items of the Swift list whose bracket is at `start`, and the position after its end."""
    items = [""]
    position = start + 1
    while (character := text[position]) not in ")]}":
        end = position + 1
        if text.startswith("//", position):
            position = text.index("\n", position)
            continue
        if character == '"':
            end = end_of_string(text, position)
        elif character in "([{":
            end = split(text, position)[1]
        if character == ",":
            items.append("")
        else:
            items[-1] += text[position:end]
        position = end
    return [item.strip() for item in items if item.strip()], position + 1


@dataclass
class Code:
    name: str
    severity: str
    file: str
    # The wording by its label, or None where it is not a plain string literal.
    wording: dict

    def placeholders(self):
        names = {label: set(PLACEHOLDER.findall(text or "")) for label, text in self.wording.items()}
        names["siteRemedy"] = names.get("siteRemedy", set()) - {"site", "node"}
        return set().union(*names.values())


def read_codes(files):
    """Returns the codes by their Swift names."""
    codes = {}
    for file, text in files.items():
        for declaration in re.finditer(r"static let (\w+) = ProblemCode\(", text):
            name, severity, *labeled = split(text, declaration.end() - 1)[0]
            wording = {}
            for label, _, value in (argument.partition(":") for argument in labeled):
                if label != "isPublic":
                    literal = PLAIN_LITERAL.fullmatch(value.strip())
                    wording[label] = literal and re.sub(r"\\\n *", "", literal["long"] or literal["short"] or "").strip()
            codes[declaration[1]] = Code(name.strip('"'), severity.lstrip("."), file, wording)
    return codes


def wording_faults(code):
    for label in "summary", "text", "remedy":
        if code.wording.get(label) == "":
            yield f"has no {label}"
    for label, text in code.wording.items():
        if text is None:
            yield f"its {label} is not a plain string literal"
        elif re.search("[{}]", text if label == "summary" else PLACEHOLDER.sub("", text)):
            yield f"its {label} has an invalid placeholder"
        elif label.lower().endswith("remedy") and CHANGES_SETTING.search(text) and not APPLIES_SETTING.search(text):
            yield f"its {label} changes a setting without a reload or a restart"


def declaration_faults(files):
    codes = read_codes(files)
    names = Counter(code.name for code in codes.values())
    for swift_name, code in codes.items():
        faults = list(wording_faults(code))
        if not re.fullmatch("[a-z][a-z0-9]*(_[a-z0-9]+)*", code.name):
            faults.append("is not in snake case")
        if names[code.name] > 1:
            faults.append("is declared twice")
        text = files[code.file]
        if split(text, text.index("[", text.index("codes:")))[0].count(f".{swift_name}") != 1:
            faults.append(f"must be listed once in the section of {code.file}")
        yield from (f"{code.name}: {fault}" for fault in faults)


def call_faults(codes, arguments, read_facts):
    """Compares the arguments of one `Problem(...)` with the placeholders of each code that it names."""
    named = [codes[name] for name in re.findall(r"(?:^|[?:]\s)\s*\.(\w+)", arguments[0]) if name in codes]
    facts = [argument for argument in arguments[1:] if not argument.startswith("subject:")]
    # A variable may hold any facts.
    if not named or (facts and not facts[0].startswith("[")):
        return
    given = set(re.findall(r'(?m)^"(\w+)":', "\n".join(split(facts[0], 0)[0]))) if facts else set()
    subject = {"subject"} if any(argument.startswith("subject:") for argument in arguments) else set()
    for code in named:
        for name in sorted(code.placeholders() - given - subject):
            yield f"{code.name} lacks the fact {name}"
    for name in sorted(given.difference(read_facts, *(code.placeholders() for code in named))):
        yield f"{named[0].name} does not use the fact {name}"


def use_faults(codes, sources):
    everything = "\n".join(sources.values())
    read_facts = set(re.findall(r'facts\["(\w+)"\]', everything))
    for file, text in sources.items():
        for call in re.finditer(r"(?<![\w.])Problem\(", text):
            arguments = split(text, call.end() - 1)[0]
            line = text.count("\n", 0, call.start()) + 1
            yield from (f"{file}:{line}: {fault}" for fault in call_faults(codes, arguments or [""], read_facts))
    members = set(re.findall(r"(?:(?<![\w)\]?])|ProblemCode)\.(\w+)", everything))
    yield from (f"{code.name}: is never used" for name, code in codes.items() if name not in members)


def rule_faults(codes, rules):
    for of_site, selector in re.findall(r"edgenode_(site_)?problem\{([^}]*)\}", rules):
        # Only the head office's metric counts alarms too.
        severities = SEVERITIES if of_site else SEVERITIES - {"event"}
        allowed = {"code": {code.name for code in codes.values() if code.severity in severities}, "severity": severities}
        for label, values in re.findall(r'(code|severity)\s*[=!~]+\s*"([^"]*)"', selector):
            yield from (f"no series has the {label} {value}" for value in values.split("|") if value not in allowed[label])


class Catalog(unittest.TestCase):
    def setUp(self):
        self.files = {file.name: file.read_text() for file in CATALOG}

    def assert_none(self, faults):
        self.assertFalse(text := "\n".join(faults), "\n" + text)

    def test_every_code_has_a_unique_name_a_remedy_and_a_section(self):
        self.assertEqual(len(read_codes(self.files)), sum(text.count("ProblemCode(") for text in self.files.values()))
        self.assert_none(declaration_faults(self.files))

    def test_every_code_is_raised_with_the_facts_that_its_wording_needs(self):
        files = [file for file in ROOT.glob("Sources/**/*.swift") if file not in CATALOG]
        sources = {str(file.relative_to(ROOT)): file.read_text() for file in files}
        self.assertEqual([name for name, text in sources.items() if "= ProblemCode(" in text], [], "declare codes in the catalog")
        self.assert_none(use_faults(read_codes(self.files), sources))

    def test_alert_rules_name_only_codes_and_severities_of_the_catalog(self):
        self.assert_none(rule_faults(read_codes(self.files), (ROOT / "packaging/monitoring/alerts.yaml").read_text()))


class Checks(unittest.TestCase):
    """Each mistake is found in a small catalog."""

    SECTION = '''
        static let disks = Section(title: "Disks", codes: [.diskFull, .diskSlow])
        package static let diskFull = ProblemCode(
            "disk_full", .error, summary: "a disk is full", text: "{subject} is full: {reason}", remedy: "free space",
            siteRemedy: """
                at the head office, run \\
                edgenode site doctor {site:shell}
                """)
        package static let diskSlow = ProblemCode("disk_slow", .event, summary: "slow", text: "slow", remedy: "wait")
    '''
    CALLS = 'Problem(.diskFull, subject: name, ["reason": "\\(text(of: [a, b], ")"))"]); Problem(.diskSlow)'

    def faults(self, section=SECTION, calls=CALLS, rules=""):
        files = {"Disks.swift": section}
        codes = read_codes(files)
        return "\n".join([*declaration_faults(files), *use_faults(codes, {"A.swift": calls}), *rule_faults(codes, rules)])

    def test_correct_catalog_passes(self):
        self.assertEqual(self.faults(rules='edgenode_problem{code="disk_full", severity=~"error|fatal"}'), "")

    def test_faulty_declarations(self):
        for old, new, fault in [
            ('"free space"', '""', "disk_full: has no remedy"),
            ('"free space"', '"free " + space', "its remedy is not a plain string literal"),
            ('"free space"', '"free \\(size)"', "its remedy is not a plain string literal"),
            ('"free space"', '"free {theSize}"', "its remedy has an invalid placeholder"),
            ('"free space"', '"raise store.capacity"', "its remedy changes a setting without a reload"),
            ('"disk_slow"', '"disk_full"', "disk_full: is declared twice"),
            ('"disk_slow"', '"diskSlow"', "is not in snake case"),
            (", .diskSlow]", "]", "disk_slow: must be listed once"),
        ]:
            self.assertIn(fault, self.faults(section=self.SECTION.replace(old, new)))

    def test_faulty_calls(self):
        for old, new, fault in [
            ('"reason"', '"cause"', "A.swift:1: disk_full lacks the fact reason"),
            ('"reason"', '"cause"', "disk_full does not use the fact cause"),
            ("subject: name, ", "", "disk_full lacks the fact subject"),
            ("(.diskSlow)", "(isSlow ? .diskSlow : .diskFull)", "disk_full lacks the fact reason"),
            ("Problem(.diskSlow)", "", "disk_slow: is never used"),
        ]:
            self.assertIn(fault, self.faults(calls=self.CALLS.replace(old, new)))

    def test_faulty_rules(self):
        self.assertIn("the code disk_gone", self.faults(rules='edgenode_site_problem{code!~"disk_full|disk_gone"}'))
        self.assertIn("the code disk_slow", self.faults(rules='edgenode_problem{code="disk_slow"}'))
        self.assertIn("the severity major", self.faults(rules='edgenode_problem{severity="major"}'))
