"""A compose file names the images that Docker Compose runs (docs/reference/prefetching.md, "Compose files")."""

import json
import os
import re
import subprocess
from pathlib import Path

from compose_projects import ENVIRONMENT, Project
from harness import ROOT, wait_until
from layer_updates import APP
from requirements import needs_tools
from rollouts import RolloutScenario

COMPOSE = "compose/bin/docker-compose"
PROJECTS = int(os.environ.get("EDGENODE_COMPOSE_PROJECTS", "40"))


def service(image: str, name: str = "a") -> str:
    return f"services:\n  {name}:\n    image: {APP}:{image}\n"


class ComposeScenario(RolloutScenario):
    def setUp(self) -> None:
        super().setUp()
        self.office()

    def write(self, name: str, files: dict[str, str]) -> Path:
        top = self.hq.folder / name
        for path, text in files.items():
            (top / path).parent.mkdir(parents=True, exist_ok=True)
            (top / path).write_bytes(text.encode(errors="surrogateescape"))
        return top

    def read(self, source: Path) -> tuple[set[str] | None, str]:
        """Returns the tags that a source names, or None if it is refused, and the messages."""
        result = self.hq.command("warm", "--check", source, check=False)
        self.assertIn(result.returncode, (1, 64, 65, 66), result.stderr)
        tags = set(re.findall(rf"^{APP}:(\S+)", result.stdout, re.MULTILINE))
        return tags if result.returncode == 1 else None, result.stderr


class Examples(ComposeScenario):
    def test_the_environment_has_precedence_inside_the_env_file(self) -> None:
        top = self.write("shop", {"compose.yaml": "services:\n  a:\n    image: ${IMAGE}\n", ".env": f"VERSION=1\nIMAGE={APP}:${{VERSION}}\n"})
        self.assertEqual(self.read(top)[0], {"1"})
        self.hq.environment["VERSION"] = "2"
        self.assertEqual(self.read(top)[0], {"2"})

    def test_the_variables_of_compose_choose_the_files(self) -> None:
        files = {"compose.yaml": service("${TAG:-none}"), ".env": "TAG=env\n", "other.env": "TAG=other\n", "prod.yaml": service("prod")}
        top = self.write("shop", files)
        for name, value, tags in [
            ("COMPOSE_ENV_FILES", f"{top}/other.env", {"other"}),
            ("COMPOSE_DISABLE_ENV_FILE", "true", {"none"}),
            ("COMPOSE_FILE", f"{top}/compose.yaml:{top}/prod.yaml", {"env", "prod"}),
        ]:
            self.hq.environment[name] = value
            self.assertEqual(self.read(top / "compose.yaml")[0], tags, name)
            del self.hq.environment[name]

    def test_a_directory_has_an_included_file_only_as_a_part_of_its_project(self) -> None:
        files = {"compose.yaml": "include: [db/part.yaml]\n", ".env": "TAG=2\n", "db/part.yaml": service("${TAG:-latest}")}
        self.assertEqual(self.read(self.write("shop", files))[0], {"2"})

    def test_what_is_not_understood_is_an_error(self) -> None:
        cases = [
            ({".env": "A=1\nsecret word\n"}, r"\.env:2: expected NAME=value"),
            ({".env": "TAG='secret\n"}, r"\.env:1: the value has no closing quote"),
            ({".env": "TAG=secret${\n"}, r"\.env:1: TAG has an invalid substitution"),
            ({".env": "TAG=1${SUFFIX}\n"}, r"compose\.yaml:3: .* needs SUFFIX"),
            ({"compose.override.yaml": "include: ['oci://registry.test/stack:1']\n"}, r"override\.yaml:1: a remote file"),
            ({"compose.override.yaml": "include: [absent.yaml]\n"}, r"absent\.yaml: cannot be read"),
            ({"compose.override.yaml": "include: [compose.override.yaml]\n"}, "in a cycle"),
            ({"compose.override.yaml": "services: [\n"}, r"override\.yaml:2: invalid YAML"),
        ]
        for number, (files, pattern) in enumerate(cases):
            top = self.write(f"shop{number}", {"compose.yaml": service("${TAG:-latest}"), **files})
            for source in top, top / "compose.yaml":
                tags, errors = self.read(source)
                self.assertIsNone(tags, files)
                self.assertRegex(errors, pattern)
                self.assertNotIn("secret", errors)


@needs_tools(COMPOSE)
class AgainstCompose(ComposeScenario):
    def compose(self, top: Path) -> tuple[set[str] | None, str]:
        """Like `read`, for what Compose runs with and without `-f compose.yaml`."""
        images, errors = set(), ""
        for files in [], ["-f", "compose.yaml"]:
            words = [ROOT / ".cache" / COMPOSE, *files, "--profile", "*", "config", "--format", "json"]
            result = subprocess.run(words, cwd=top, env=self.hq.environment, capture_output=True, text=True, timeout=60, check=False)
            errors += result.stderr
            if result.returncode:
                return None, errors
            for found in json.loads(result.stdout)["services"].values():
                images |= {volume["source"] for volume in found.get("volumes", []) if volume["type"] == "image"} | {found.get("image")}
        tags = {image.removeprefix(f"{APP}:") for image in images if image}
        return tags if tags and all(re.fullmatch(r"[\w.-]{1,128}", tag) for tag in tags) else None, errors

    def test_commands_and_nodes_agree_with_compose_on_generated_projects(self) -> None:
        first = int(os.environ.get("EDGENODE_SEED", "1"))
        self.hq.environment |= ENVIRONMENT
        resolved: dict[Path, set[str]] = {}
        for seed in range(first, first + PROJECTS):
            files = Project(seed, APP).files
            top = self.write(f"Shop.{seed}", files)
            expected, warnings = self.compose(top)
            tags, errors = self.read(top / "compose.yaml")
            # Compose takes an unset variable for an empty one, and warns.
            unset = re.search(r"needs (\w+);", errors)
            if tags is None and unset and re.search(rf'"{unset[1]}\\" variable is not set', warnings):
                continue
            self.assertEqual(tags, expected, f"seed {seed}\n{errors}{warnings}{json.dumps(files, indent=1)}")
            if tags:
                resolved[top / "compose.yaml"] = tags
        self.assertGreater(len(resolved), PROJECTS // 3)

        self.hq.configure(f"{self.upstream(self.source)}[keep]\nimages = {json.dumps([str(path) for path in resolved])}\n")
        self.restart(self.hq)
        wanted = set().union(*resolved.values())

        def requested() -> set[str]:
            return {path.partition("?")[0].rpartition("/")[2] for _, path, _ in list(self.source.requests) if "/manifests/" in path}

        wait_until(lambda: requested() >= wanted, "the node requests the same images")
        self.assertEqual(requested(), wanted)
