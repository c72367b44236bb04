#!/usr/bin/env bash
# Installs and builds what the demo needs, and runs it (scripts/demo/story.py).
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

"$root/scripts/setup.sh"
"$root/scripts/setup-tests.sh" demo
say "building edgenode (the first build is slow: it also compiles all dependencies)"
EDGENODE=$("$root/packaging/build-program.sh")
export EDGENODE
PYTHONPATH=$root/scripts exec python3 -B -m demo.story
