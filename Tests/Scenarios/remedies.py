"""Reads the remedy of a problem as an operator does, and takes commands and keys from its text."""

import json
import re
import shlex

from client_nodes import ClientNodeScenario
from harness import wait_until
from upstreams import Image, Registry

# A command in a sentence ends before punctuation, or before a word that continues the sentence.
COMMAND_END = r"(?=[`,;]|\. | (?:and|at|here|lists|on|or|there|with) |$)"


def remedies(node, code):
    """The present problems of a node that have this code, each as its text and remedy. None if the node does not answer."""
    result = node.command("status", "--json", check=False)
    # A node that restarts itself does not answer for a moment.
    if not result.stdout:
        return None
    problems = json.loads(result.stdout)["node"]["active_problems"]
    return [f"{problem['text']}; {problem['remedy']}" for problem in problems if problem["code"] == code]


def remedy(node, code):
    """Waits for a problem, and returns the line that `edgenode status` prints for it."""

    def printed():
        lines = remedies(node, code)
        return lines and lines[0] in node.command("status", check=False).stdout and lines[0]

    return wait_until(printed, f"the node prints {code}")


def wait_until_cleared(node, *codes):
    for code in codes:
        wait_until(lambda code=code: remedies(node, code) == [], f"{code} ends")


def command(text, start, **placeholders):
    """The arguments of the last `edgenode` command in the text that starts with these words, with values for words such as SITE."""
    found = re.findall(f"edgenode ({start}.*?){COMMAND_END}", text)
    assert found, f"no `edgenode {start}` in: {text}"
    return [placeholders.get(word, word) for word in shlex.split(found[-1])]


def named(text, pattern):
    """The first group of a pattern that the text must contain."""
    found = re.search(pattern, text)
    assert found, f"no /{pattern}/ in: {text}"
    return found[1]


def run_printed_join(node, output, *options):
    """Runs the `echo TOKEN | sudo edgenode join -` that another command has printed."""
    token, arguments = re.search(r"echo (\S+) \| sudo edgenode (join .*)", output).groups()
    return node.command(*shlex.split(arguments), *options, stdin=token)


def set_key(node, key, value):
    """Sets `table.key` in a drop-in file, which None deletes."""
    file = node.folder / f"conf.d/{key}.toml"
    file.parent.mkdir(exist_ok=True)
    if value is None:
        return file.unlink()
    table, name = key.split(".")
    return file.write_text(f"[{table}]\n{name} = {json.dumps(value)}\n")


def restart(node):
    node.process.terminate()
    node.process.wait()
    node.start()


def apply_as_told(node, text):
    """Reloads or restarts the node after a change of its settings, whichever the remedy says."""
    if named(text, "(reload|restart) (?:it|the node)") == "restart":
        restart(node)
    else:
        output = node.command("reload").stdout
        assert "restart" not in output, f"a reload is not enough: {output}"


class RemedyScenario(ClientNodeScenario):
    def upstream(self, *names, registry=None):
        """Starts `self.registry` with the tag 1 of each name, and returns its table as `r.test`."""
        self.registry = self.serve(registry or Registry())
        for name in names:
            self.registry.add(name, "1", Image(name))
        return self.registry.table("r.test")

    def serves(self, node, repository, tag, image):
        """Whether a client can pull the whole image by its tag."""
        wanted = {f"manifests/{tag}": image.manifest} | {f"blobs/{digest}": blob for digest, blob in image.blobs.items()}
        try:
            return all(node.ask("GET", f"/v2/{repository}/{path}").body == body for path, body in wanted.items())
        except OSError:
            return False

    def wait_until_serves(self, node, repository, tag, image):
        wait_until(lambda: self.serves(node, repository, tag, image), f"{repository}:{tag} can be pulled")

    def site_codes(self):
        metrics = self.hq.ask("GET", "/metrics", self.hq.ci).body.decode()
        return re.findall(r'edgenode_site_problem{site="shop",code="(\w+)"', metrics)

    def site_remedy(self, code, words):
        """Waits until the head office has a problem of the site `shop`, and returns the line of `site show` with these words."""

        def printed():
            lines = self.hq.command("site", "show", "shop").stdout.splitlines() if code in self.site_codes() else []
            return next((line for line in lines if words in line), None)

        return wait_until(printed, f"the head office prints {code}")

    def wait_until_site_cleared(self, *codes):
        wait_until(lambda: not set(codes) & set(self.site_codes()), f"{codes} end at the head office")
