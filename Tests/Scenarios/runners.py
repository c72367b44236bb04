"""Starts `edgenode rollout run` for the rollout till."""

import subprocess

from harness import wait_until

# Files in the node's folder make the program block or crash.
PROGRAM = """
echo "$ROLLOUT_NAME $ROLLOUT_REVISION $ROLLOUT_IMAGES" >>runs
while [ -e block ]; do sleep 0.1; done
if [ -e crash ]; then seq 1000; echo "no database" >&2; exit 3; fi
"""


def start_runner(case, node, *options, script=PROGRAM):
    """Returns once the runner has registered."""
    log = node.folder / "runner.log"
    words = [node.program, "rollout", "run", "till", "--config", node.folder / "cluster.toml", *options, "--", "sh", "-c", script]
    with log.open("w") as output:
        process = subprocess.Popen(words, cwd=node.folder, env=node.environment, stdout=output, stderr=output)
    case.addCleanup(process.wait)
    case.addCleanup(process.terminate)
    wait_until(lambda: "waiting for revisions" in log.read_text() or process.poll() is not None, "the runner starts")
    return process
