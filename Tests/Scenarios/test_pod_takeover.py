"""The old and the new pod of an upgrade share a machine's data directory and port (docs/kubernetes.md)."""

import contextlib
import shutil
import socket
import subprocess
import time

from dates import at_date_of
from harness import PROGRAM, ROOT, Scenario, wait_until
from ports import free_port

FIXTURE = ROOT / "Tests/Data/releases/last-good-configuration"


class Pod:
    def __init__(self, node, name):
        self.path = node.folder / f"{name}.log"
        words = [PROGRAM, "kubernetes", "run-node", "--daemon-set=edgenode", "--config", node.folder / "cluster.toml"]
        with open(self.path, "w") as log:
            self.process = subprocess.Popen(words, env=node.environment, stdout=log, stderr=log)

    @property
    def log(self):
        return self.path.read_text()

    @property
    def starts(self):
        return self.log.count("serving url")

    def wait_for(self, text, count=1):
        wait_until(lambda: self.log.count(text) >= count or self.process.poll() is not None, text)
        assert self.log.count(text) == count, self.log

    def stop(self):
        self.process.terminate()
        return self.process.wait(60)


class Takeover(Scenario):
    def setUp(self):
        self.machine = self.node()
        self.machine.port = free_port()
        self.machine.environment["EDGENODE_NODE_LISTEN"] = f"127.0.0.1:{self.machine.port}"
        self.machine.configure("")
        self.data = self.machine.folder / ".local/share/edgenode"
        (self.machine.folder / "conf.d").mkdir()

    def pod(self, name, settings=""):
        self.machine.write("conf.d/20-config.toml", settings)
        pod = Pod(self.machine, name)
        self.addCleanup(pod.process.wait)
        self.addCleanup(pod.process.kill)
        return pod

    def assert_serves(self, pod, starts=1):
        pod.wait_for("serving url", starts)
        self.expect(self.machine.ask("GET", "/readyz"), 200)

    def test_the_old_pod_resumes_whenever_the_new_one_ends(self):
        old = self.pod("old")
        self.assert_serves(old)
        new = self.pod("new")
        self.assert_serves(new)
        new.process.kill()
        self.assert_serves(old, 2)

        with contextlib.closing(socket.create_server(("127.0.0.1", 0))) as taken:
            self.machine.environment["EDGENODE_NODE_LISTEN"] = f"127.0.0.1:{taken.getsockname()[1]}"
            self.assertNotEqual(self.pod("failing").process.wait(60), 0)
        self.assert_serves(old, 3)

        self.machine.environment["EDGENODE_NODE_LISTEN"] = f"127.0.0.1:{self.machine.port}"
        last = self.pod("last")
        self.assert_serves(last)
        self.assertEqual((old.stop(), old.starts), (0, 3))
        self.assert_serves(last)

    def test_the_old_pod_resumes_with_its_own_configuration(self):
        def is_saved(size):
            with contextlib.suppress(FileNotFoundError):
                return size in (self.data / "last-good-configuration/conf.d/20-config.toml").read_text()

        old = self.pod("old", '[store]\ncapacity = "3 GiB"\n')
        self.assert_serves(old)
        new = self.pod("new", '[store]\ncapacity = "4 GiB"\n')
        self.assert_serves(new)
        wait_until(lambda: is_saved("4 GiB"), "the new configuration is saved")
        self.assertEqual(new.stop(), 0)
        self.assert_serves(old, 2)
        self.assertIn("last-good-configuration", old.log)
        self.assertTrue(is_saved("3 GiB"))

    def test_an_invalid_configuration_never_stops_the_node(self):
        typo = '[store]\nreserve_free = "20%"\n'
        first = self.pod("first", typo)
        self.assertEqual(first.process.wait(60), 78)
        self.assertIn("store.reserve_free", first.log)

        old = self.pod("old", '[store]\ncapacity = "3 GiB"\n')
        self.assert_serves(old)
        copy = self.data / "last-good-configuration/conf.d/20-config.toml"
        wait_until(copy.exists, "the configuration is saved")
        new = self.pod("new", typo)
        new.wait_for("store.reserve_free")
        time.sleep(1.5)
        self.assertNotIn("takes over", old.log)
        self.assertEqual((new.starts, old.stop()), (0, 0))
        self.assert_serves(new)
        self.assertIn("last-good-configuration", new.log)
        self.assertIn("3 GiB", copy.read_text())

    @at_date_of("last-good-configuration")
    def test_a_released_copy_of_the_configuration_is_used(self):
        shutil.copytree(FIXTURE / "data", self.data)
        self.data.chmod(0o700)
        self.assert_serves(self.pod("new", "[store"))

    def test_a_node_without_the_lock_is_waited_for(self):
        self.machine.start()
        new = self.pod("new")
        wait_until((self.data / "serving.lock").exists, "the pod has started")
        time.sleep(1)
        self.assertEqual(new.starts, 0)
        self.machine.stop()
        self.assert_serves(new)
