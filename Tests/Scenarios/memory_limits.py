"""A memory cgroup without swap for one node, below the cgroup of the test."""

import os
import re
import uuid
from pathlib import Path

from harness import Node, wait_until
from kubernetes_hosts import own_cgroups, remove_cgroup
from requirements import system_requirement


def parent_group() -> Path | None:
    """Returns the cgroup of this process, if its children can have memory limits."""
    group = own_cgroups().get("memory")
    if group is None:
        group = Path("/sys/fs/cgroup" + Path("/proc/self/cgroup").read_text().rpartition("0::")[2].strip())
        controllers = group / "cgroup.subtree_control"
        if not controllers.exists() or "memory" not in controllers.read_text().split():
            return None
    return group if os.access(group, os.W_OK) else None


needs_memory_cgroup = system_requirement(parent_group(), "needs a writable cgroup with the memory controller")


class MemoryLimit:
    """Runs a node and its commands in a cgroup of their own. The limit includes the page cache."""

    def __init__(self, node: Node, size: int) -> None:
        parent = parent_group()
        assert parent
        self.node = node
        self.group = parent / f"edgenode-{uuid.uuid4().hex}"
        self.group.mkdir()
        self.is_v1 = (self.group / "memory.limit_in_bytes").exists()
        limits = {"limit_in_bytes": size, "memsw.limit_in_bytes": size, "swappiness": 0} if self.is_v1 else {"max": size, "swap.max": 0}
        for name, value in limits.items():
            if (file := self.group / f"memory.{name}").exists():
                file.write_text(str(value))
        program = node.write("limited", f'#!/bin/sh -e\necho $$ >"{self.group}/cgroup.procs"\nexec "{node.program}" "$@"\n')
        program.chmod(0o700)
        node.program = program

    def number(self, file: str, key: str) -> int:
        found = re.search(rf"^{key} (\d+)$", (self.group / f"memory.{file}").read_text(), re.MULTILINE)
        assert found
        return int(found[1])

    @property
    def kills(self) -> int:
        return self.number("oom_control" if self.is_v1 else "events", "oom_kill")

    @property
    def anonymous_bytes(self) -> int:
        """The memory that the kernel cannot reclaim."""
        return self.number("stat", "rss" if self.is_v1 else "anon")

    def close(self) -> None:
        self.node.stop()
        wait_until(lambda: remove_cgroup(self.group), "the cgroup is empty")
