"""What `edgenode leave` does to a client node's runner (docs/client-nodes.md)."""

from harness import wait_until
from runners import start_runner
from test_client_fleet import FleetScenario


class Leave(FleetScenario):
    def setUp(self):
        super().setUp()
        self.head_office()
        self.box = self.till(self.enrolled_site())
        self.runner = start_runner(self, self.box)

    def leave(self):
        (self.box.folder / "root").mkdir()
        self.box.command("leave", "--root", self.box.folder / "root")

    def assert_runner_ends(self):
        wait_until(lambda: self.runner.poll() is not None, "the runner ends")
        self.assertEqual(self.runner.returncode, 0)
        self.assertIn("has left its site", (self.box.folder / "runner.log").read_text())

    def test_an_idle_runner_ends(self):
        self.box.stop()
        wait_until(lambda: "waiting for the node" in (self.box.folder / "runner.log").read_text(), "the runner outlives the node")
        self.leave()
        self.assert_runner_ends()

    def test_a_running_program_finishes_and_no_other_starts(self):
        block, runs = self.box.write("block", ""), self.box.folder / "runs"
        self.release(1)
        wait_until(runs.exists, "the program runs")
        self.release(2)
        self.leave()
        self.assertIsNone(self.runner.poll())
        block.unlink()
        self.assert_runner_ends()
        self.assertEqual([line.split()[1] for line in runs.read_text().splitlines()], ["1"])
