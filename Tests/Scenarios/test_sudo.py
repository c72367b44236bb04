"""Root runs commands on a data directory that belongs to the node's user (Sources/Node/resources.md)."""

import os
import pwd
from pathlib import Path

from harness import Scenario
from requirements import needs_root
from upstreams import Image

OWNER = pwd.getpwnam("nobody")


@needs_root
class Sudo(Scenario):
    def service(self):
        node = self.node()
        node.data = node.folder / "data"
        node.data.mkdir(0o700)
        node.configure(f'[node]\ndata_dir = "{node.data}"\n[[registry.hosted]]\nname = "site"\npush = ["anyone"]\n')
        for path in node.folder, node.data, node.folder / "cluster.toml":
            os.chown(path, OWNER.pw_uid, OWNER.pw_gid)
        return node

    def assert_owned(self, directory):
        self.assertEqual([path for path in directory.rglob("*") if path.lstat().st_uid != OWNER.pw_uid], [])

    def test_commands_use_private_files_and_leave_none_of_root(self):
        node, private = self.service(), self.node().folder
        key = node.command("key").stdout.strip()
        node.start()
        for thread in Path(f"/proc/{node.process.pid}/task").iterdir():
            self.assertIn("Uid:" + f"\t{OWNER.pw_uid}" * 4, (thread / "status").read_text())
        self.expect(node.push("site/app", "1", Image("1")), 201)
        backups = node.folder / "backups"
        backups.mkdir()
        os.chown(backups, OWNER.pw_uid, OWNER.pw_gid)
        for state in "running", "stopped":
            for line in (
                f"export site/app:1 --include-private --output {private}/{state}.bundle",
                f"import {private}/{state}.bundle --trust {key}",
                f"inventory --output {private}/{state}.inventory",
                f"backup {private}/backup",
                f"backup {backups}",
                f"restore {private}/backup",
                "pin site/app:1",
                "verify",
                "gc",
                "tls init",
            ):
                node.command(*line.split())
            node.stop()
            self.assertFalse((node.data / "import.tmp").exists())
            self.assert_owned(node.data)
            self.assert_owned(backups)

        replacement = self.service()
        replacement.command("restore", private / "backup")
        self.assertIn("site/app:1", replacement.command("ls").stdout)
        replacement.command("cluster", "init")
        self.assert_owned(replacement.data)

    def test_a_token_file_in_a_directory_of_root_belongs_to_the_node(self):
        node, file = self.service(), self.node().folder / "join.token"
        for _ in range(2):
            node.command("cluster", "init", "--token-file", file)
        self.assertEqual((file.stat().st_uid, file.stat().st_mode & 0o777), (OWNER.pw_uid, 0o600))
        self.assert_owned(node.data)

    def test_a_private_directory_is_imported_into_a_running_node(self):
        node, cache = self.service(), self.node().folder
        node.start()
        versions = cache / "cache/download/corp.example/lib/@v"
        versions.mkdir(parents=True)
        # The node cannot read the directory, and then only its files.
        for version, mode in ("v1.0.0", 0o700), ("v1.1.0", 0o755):
            cache.chmod(mode)
            file = versions / f"{version}.mod"
            file.write_text("module corp.example/lib\n")
            file.chmod(0o600)
            self.assertIn("1 object added", node.command("import", cache).stdout)
        (versions / "v1.2.0.mod").symlink_to(file)
        cache.chmod(0o700)
        self.assertIn("0 objects added", node.command("import", cache, check=False).stdout)
        self.assertFalse((node.data / "import.tmp").exists())
        self.assert_owned(node.data)

    def test_config_check_finds_a_file_that_only_root_can_read(self):
        node = self.service()
        credentials = node.write("credentials", "")
        node.environment["EDGENODE_ACCESS_CREDENTIALS_FILE"] = str(credentials)
        self.assertIn(str(credentials), node.command("config", "check", check=False).stderr)
        os.chown(credentials, OWNER.pw_uid, OWNER.pw_gid)
        node.command("config", "check")

    def test_a_link_of_the_nodes_user_does_not_keep_root(self):
        node = self.service()
        link = node.data / "node.key"
        link.symlink_to(node.write("owned-by-root", ""))
        os.lchown(link, OWNER.pw_uid, OWNER.pw_gid)
        node.command("tls", "init")
        self.assert_owned(node.data)
