"""`warm` does not make a node ask public servers for the modules that the caller's go keeps from them."""

from harness import Scenario
from upstreams import ModuleProxy

PRIVATE, PUBLIC = "git.corp.example/team/lib", "example.com/lib"
NOTE = f"note: skipped {PRIVATE}:"


class PrivateModules(Scenario):
    def start(self, more=""):
        self.proxy, self.asked = self.serve(ModuleProxy()), set()
        self.proxy.hook = lambda request: self.asked.add(request.path[1:].partition("/@")[0])
        self.cache = self.node(f'[go]\nupstreams = "{self.proxy.url}"\n{more.format(url=self.proxy.url)}')
        self.go_mod = self.cache.write("go.mod", f"module app\ngo 1.21\nrequire {PRIVATE} v1.0.0\nrequire {PUBLIC} v1.0.0\n")

    def test_a_variable_keeps_them_from_the_upstream(self):
        self.start()
        self.cache.environment["GOPRIVATE"] = "*.corp.example"
        self.assertEqual(self.cache.command("warm", self.go_mod).stderr.count(NOTE), 1)
        self.assertEqual(self.asked, {PUBLIC})
        self.assertIn("; not checked: 1 GOPRIVATE module", self.cache.command("warm", "--check", self.go_mod).stdout)

    def test_the_settings_file_of_go_counts_and_gonoproxy_overrides_goprivate(self):
        self.start()
        self.cache.environment["GOENV"] = str(self.cache.write("go.env", "GOPRIVATE=git.corp.example\n"))
        self.assertIn(NOTE, self.cache.command("warm", self.go_mod).stderr)
        self.assertEqual(self.asked, {PUBLIC})
        self.cache.environment["GONOPROXY"] = "none"
        self.assertNotIn(NOTE, self.cache.command("warm", self.go_mod).stderr)
        self.assertEqual(self.asked, {PUBLIC, PRIVATE})

    def test_a_named_module_is_fetched(self):
        self.start()
        self.cache.environment["GOPRIVATE"] = "git.corp.example"
        self.assertNotIn(NOTE, self.cache.command("warm", f"{PRIVATE}@v1.0.0").stderr)
        self.assertEqual(self.asked, {PRIVATE})

    def test_a_module_that_the_node_knows_as_private_is_fetched_from_its_source(self):
        self.start('private = ["git.corp.example"]\n[[go.upstream]]\nurl = "{url}"\nprivate = true\n')
        self.cache.environment["GOPRIVATE"] = "git.corp.example"
        self.assertNotIn(NOTE, self.cache.command("warm", self.go_mod).stderr)
        self.assertEqual(self.asked, {PUBLIC, PRIVATE})
