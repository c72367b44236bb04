"""`edgenode doctor` names the cause when a seed is unreachable."""

from harness import Scenario
from networks import isolate
from requirements import needs_root


@needs_root
class Seeds(Scenario):
    def test_a_name_that_does_not_resolve_is_not_blamed_on_the_firewall(self):
        isolate(self)
        node = self.node()
        node.configure('[cluster]\nlisten = "127.0.0.1:4891"\nseeds = ["absent.invalid:4891", "localhost:1"]\n')
        node.command("cluster", "init")
        output = " ".join(node.command("doctor", check=False).stdout.split())
        self.assertIn("cannot resolve the name of absent.invalid:4891", output)
        self.assertNotIn("cannot connect to absent.invalid", output)
        self.assertIn("cannot connect to localhost:1 over TCP", output)
