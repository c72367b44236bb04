"""Hits on more module files than the response cache holds, which take the fast path (Sources/Network/hit-path.md)."""

import http.client
import signal

from harness import Scenario, wait_until
from upstreams import ModuleProxy

MODULES = [f"public.test/m{number}" for number in range(200)]


class PublicFiles(Scenario):
    def start(self, more=""):
        self.proxy = self.serve(ModuleProxy())
        self.base = f'[go]\nupstreams = "{self.proxy.url}"\nprivate = ["secret.test"]\n[store]\nmemory = "1 MiB"\n'
        self.edge = self.node(self.base + more)

    def get_all(self, modules=MODULES):
        """Requests each go.mod over one connection; returns the status, the headers without the date, and the body."""
        connection = http.client.HTTPConnection("127.0.0.1", self.edge.port, timeout=60)
        self.addCleanup(connection.close)
        replies = []
        for module in modules:
            connection.request("GET", f"/{module}/@v/v1.0.0.mod")
            reply = connection.getresponse()
            replies.append((reply.status, {**reply.headers, "Date": ""}, reply.read()))
        return replies

    def test_hits_equal_those_of_single_requests_and_follow_the_policy(self):
        self.start()
        for _ in range(3):
            replies = self.get_all()
        self.assertEqual([(status, body) for status, _, body in replies], [(200, f"module {name}\n".encode()) for name in MODULES])
        for module, (_, headers, _) in zip(MODULES, replies, strict=True):
            single = self.edge.ask("GET", f"/{module}/@v/v1.0.0.mod", headers={"If-None-Match": '"other"'})
            self.assertEqual(headers, {**single.headers, "Date": ""})
        self.edge.configure(f'{self.base}[[policy]]\nmodule = "{MODULES[-1]}"\naction = "deny"\nreason = "withdrawn"\n')
        self.edge.process.send_signal(signal.SIGHUP)
        wait_until(lambda: self.get_all(MODULES[-1:])[0][0] == 403, "the policy is reloaded")
        for _ in range(3):
            self.assertEqual([reply[0] for reply in self.get_all()], [200] * 199 + [403])

    def test_a_private_file_is_not_served(self):
        self.start('[[access.rule]]\ncontent = "go/secret.test"\nwho = "anyone"\ngrant = "private"\n')
        modules = [*MODULES, "secret.test/lib"]
        for _ in range(3):
            self.assertEqual({reply[0] for reply in self.get_all(modules)}, {200})
        # A killed node can lose the file, and would then fetch it again as a public one.
        wait_until(lambda: b"\nedgenode_ingests_in_flight 0" in self.edge.ask("GET", "/metrics").body, "the files are stored")
        self.edge.process.terminate()
        self.edge.process.wait()
        self.edge.configure(self.base.replace('private = ["secret.test"]\n', ""))
        self.edge.start()
        for _ in range(3):
            *public, private = self.get_all(modules)
            self.assertEqual({reply[0] for reply in public}, {200})
            self.assertIn(private[0], (401, 403))

    def test_the_request_limit_applies(self):
        self.start("[access]\nrequest_rate = 50\n")
        statuses = [reply[0] for _ in range(20) for reply in self.get_all()]
        self.assertEqual(set(statuses[:200]), {200})
        self.assertIn(429, statuses)
