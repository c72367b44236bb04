"""Drop-in files, `config show`, and commands in the face of mistakes."""

import subprocess
import tomllib

from harness import Scenario, token, token_table
from upstreams import Image, Index


class Configuration(Scenario):
    def test_drop_in_files_add_and_override(self):
        node = self.node()
        node.configure('[store]\ncapacity = "1 GiB"\n' + token_table("a"))
        (node.folder / "conf.d").mkdir()
        node.write("conf.d/10.toml", '[store]\ncapacity = "2 GiB"\n' + token_table("b"))
        node.write("conf.d/20.toml", '\ufeff[store]\r\ncapacity = "3 GiB"\r\n')
        node.write("conf.d/20.toml.bak", "not toml")
        node.start()
        self.assertIn("3 GiB", node.command("status").stdout)
        shown = node.command("config", "show").stdout
        self.assertRegex(shown, r'capacity = "3 GiB"  # .*conf.d/20.toml:2')
        self.assertIn("EDGENODE_NODE_LISTEN=127.0.0.1:0", shown)
        self.assertEqual([entry["name"] for entry in tomllib.loads(shown)["access"]["token"]], ["a", "b"])
        for name in "a", "b":
            self.expect(node.ask("GET", "/v2/", token(name)), 200)
        node.write("conf.d/20.toml", '\n[store]\ncapcity = "3 GiB"\n')
        self.assertIn("conf.d/20.toml:3: store.capcity", node.command("config", "check", check=False).stderr)

    def test_a_typo_does_not_break_commands_for_the_running_node(self):
        node = self.node()
        directory = f'[node]\ndata_dir = "{node.folder}/elsewhere"\n'
        node.configure(directory)
        node.start()
        for typo in "[store]\ncapcity = 1\n", "[store\n":
            node.configure(directory + typo)
            for words in ["status", "--quiet"], ["ls"], ["alarms"]:
                self.assertIn("warning: ", node.command(*words).stderr)
            self.assertEqual(node.command("reload", check=False).returncode, 78)
        node.write("cluster.toml", f'node = {{ data_dir = "{node.folder}/elsewhere", nmae = "a" }}\n')
        self.assertIn("warning: ", node.command("ls").stderr)
        node.stop()
        self.assertEqual(node.command("status", check=False).returncode, 78)

    def test_vulndb_settings_without_effect_are_reported(self):
        node = self.node()
        node.configure('[vulndb]\nrefresh = "1h"\n')
        self.assertIn("vulndb.refresh: has no effect", node.command("config", "check").stderr)

    def test_setup_keeps_explicit_settings(self):
        node = self.node()
        del node.environment["EDGENODE_NODE_LISTEN"]
        node.configure('[node]\nlisten = ["127.0.0.1:4890"]\n[tls]\nnames = ["first.internal"]\n')
        self.assertRegex(node.command("setup", "--name", "second.internal").stdout, "names .*first.internal")
        self.assertEqual(tomllib.loads(node.command("config", "show").stdout)["node"]["listen"], ["127.0.0.1:4890"])

    def test_few_file_descriptors_are_an_error_with_a_remedy(self):
        node = self.node()
        node.configure("")
        for limit in 12, 14, 28, 32:
            words = ["prlimit", f"--nofile={limit}", node.program, "run", "--config", node.folder / "cluster.toml"]
            result = subprocess.run(words, env=node.environment, capture_output=True, text=True, timeout=60, check=False)
            self.assertEqual((result.returncode, "ulimit -n" in result.stderr), (69, True), result.stderr)

    def test_other_tools_words_get_a_suggestion(self):
        node = self.node()
        for word, meant in ("list", "ls"), ("images", "ls"), ("pull", "warm"), ("stauts", "status"):
            self.assertIn(f'did you mean "edgenode {meant}"', node.command(word, check=False).stderr)

    def test_ls_shows_a_pushed_index_as_one_image(self):
        node = self.node('[[registry.hosted]]\nname = "site"\npush = ["anyone"]\n')
        images = [Image("amd64"), Image("arm64"), Image("alone")]
        for image in images:
            self.expect(node.push("site/app", image.digest, image), 201)
        self.expect(node.put("site/app", "1", Index(*images[:2])), 201)
        listed = [line.split()[0] for line in node.command("ls").stdout.splitlines() if "site/app" in line]
        self.assertEqual([name[:24] for name in listed], ["site/app:1", f"site/app@{images[2].digest}"[:24]])
