"""A till that pulls in a loop while the nodes of its site are upgraded."""

import subprocess
import threading
import time
from collections import namedtuple

from harness import wait_until

Pull = namedtuple("Pull", "client start end error")


def pull_commands(image, module):
    """Each client starts from an empty cache. containerd has its own namespace, and go runs as the user `pulls`."""
    return {
        "containerd": f"""
            ctr -n loop image pull --snapshotter native --hosts-dir /etc/containerd/certs.d {image}
            ctr -n loop image rm --sync {image}""",
        "docker": f"docker pull {image}\ndocker rmi {image}",
        "go": f"su -l pulls -c 'go clean -modcache && go mod download {module}'",
    }


class Puller(threading.Thread):
    """Runs the commands of `pull_commands` in turn, until `finish` checks the results."""

    def __init__(self, case, till, commands):
        super().__init__()
        self.case, self.till, self.commands = case, till, commands
        self.pulls, self.restarts, self.stopping = [], [], threading.Event()
        self.between_pulls = threading.Lock()
        self.start()
        case.addCleanup(self.stop)

    def run(self):
        while not self.stopping.wait(0.5):
            with self.between_pulls:
                for client in self.commands:
                    self.pull(client)

    def pull(self, client):
        start, error = time.monotonic(), None
        try:
            self.till.run(self.commands[client])
        except (AssertionError, subprocess.TimeoutExpired) as failure:
            error = str(failure)[-600:]
        self.pulls.append(Pull(client, start, time.monotonic(), error))

    def wait_for_pull(self):
        """Waits until every client has begun and ended another pull."""
        now = time.monotonic()
        wait_until(lambda: {pull.client for pull in self.pulls if pull.start > now} == set(self.commands), "the till pulls")

    def note_restart(self, node):
        """Records when the node's service was last down. The machines have the monotonic clock of the test."""
        stopped, started = (int(node.run(f"systemctl show -P Active{event}TimestampMonotonic edgenode")) / 1e6 for event in ("Exit", "Enter"))
        self.case.assertTrue(0 < stopped < started, "the node has not restarted")
        self.restarts.append((stopped, started))

    def stop(self):
        self.stopping.set()
        self.join()

    def finish(self):
        """Only a pull that coincides with a restart may have failed."""
        self.wait_for_pull()
        self.stop()
        print("the nodes were down for", ", ".join(f"{end - start:.1f} s" for start, end in self.restarts))
        for client in self.commands:
            pulls = [pull for pull in self.pulls if pull.client == client]
            errors = [pull.error for pull in pulls if pull.error]
            longest = max(pull.end - pull.start for pull in pulls)
            print(f"{client}: {len(errors)} of {len(pulls)} pulls failed, and the longest took {longest:.1f} s", *errors, sep="\n", flush=True)
        failed = [pull for pull in self.pulls if pull.error]
        self.case.assertEqual([pull for pull in failed if not any(pull.start < end and start < pull.end for start, end in self.restarts)], [])
