"""A head office made by `edgenode setup`, and shops that join it. Everything listens on loopback."""

import http.client
import json
import re
import ssl
from functools import partial

from harness import Reply, Scenario, basic, wait_until
from ports import free_port
from rollouts import FAST, site_of


def ask_tls(node, method, path, login=None, body=None, headers=None, source="127.0.0.1"):
    """Like `Node.ask`, over TLS without verification."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    connection = http.client.HTTPSConnection("127.0.0.1", node.port, timeout=120, source_address=(source, 0), context=context)
    try:
        connection.request(method, path, body, {**({"Authorization": login} if login else {}), **(headers or {})})
        response = connection.getresponse()
        return Reply(response.status, response.headers, response.read())
    finally:
        connection.close()


class SiteScenario(Scenario):
    def head_office(self, more="", options=(), address=None):
        """Starts `self.hq`, which keeps its port across restarts. `hq.ci` may push to `{hq.host}/site/...`.

        Only a test in a network namespace of its own may give it another `address` than localhost.
        """
        self.hq = hq = self.node()
        del hq.environment["EDGENODE_NODE_LISTEN"]
        port = free_port()
        name, listen = (address, "0.0.0.0") if address else ("localhost", "127.0.0.1")
        hq.configure(f'[node]\nname = "hq"\nlisten = ["{listen}:{port}"]\n{more}')
        hq.setup_output = hq.command("setup", "--name", name, *options).stdout
        hq.ci_token = re.search(r"^token\s+(\S+)", hq.setup_output, re.MULTILINE)[1]
        hq.ci, hq.host, hq.ask = basic("ci", hq.ci_token), f"{name}:{port}", partial(ask_tls, hq)
        hq.start()
        return hq

    def site(self, *words):
        """Returns the JSON of `edgenode site ...` at the head office."""
        return json.loads(self.hq.command("site", *words, "--json").stdout)

    def add_site(self, name, *options):
        """Returns the site's token."""
        return self.site("add", name, *options)["token"]

    def machine(self, name, more=""):
        """Returns a node that has neither joined nor started."""
        node = self.node()
        node.environment["EDGENODE_CLUSTER_LISTEN"] = f"127.0.0.1:{free_port()}"
        # With `public = false`, a node ignores its parent's registries. A closed proxy port keeps it local instead.
        node.environment["HTTPS_PROXY"] = f"http://127.0.0.1:{free_port()}"
        registry = "" if "[registry]" in more else "[registry]\n"
        node.configure(f'{registry}[node]\nname = "{name}"\n{more}{FAST}')
        node.ask = partial(ask_tls, node)
        return node

    def join(self, token, name, *options, more=""):
        node = self.machine(name, more)
        node.join_output = node.command("join", token, *options).stdout
        node.start()
        return node

    def enrolled_shop(self, name, *options, more=""):
        """Adds a site, starts its node `NAME-1` and waits for its report. `node.token` enrolls further nodes."""
        token = self.add_site(name, *options)
        node = self.join(token, f"{name}-1", more=more)
        node.token = token
        wait_until(lambda: "last_seen_seconds" in site_of(self.hq, name), f"{name} reports")
        return node
