"""Generates compose projects whose images depend on variables, `.env` files, overrides, `include` and `extends`."""

import json
import os
import random

# The environment in which the projects are read. GIVEN is the only variable that always has a value.
ENVIRONMENT = {"GIVEN": "given", "A": "shell", "EMPTY": ""}
NAMES = ["A", "B", "C", "D", "EMPTY", "GIVEN", "lower_1", "COMPOSE_PROJECT_NAME"]
# Lines of a .env file that set no tag, but may be mistaken for it or hide the next line.
OTHER_LINES = [
    "",
    "# B=comment",
    "  #C=comment",
    "B",
    "export C",
    "PASSWORD=p$$w#rd'\"",
    "PASSWORD='${'",
    'KEY="first\nB=inside\n"',
    "KEY='it\\'s\nC=inside'",
    'KEY="a\\"\nD=inside\\\\"',
    'JSON=${UNSET:-{"a":1}}',
    "dotted.name-1=x",
    "NOTE=caf\udce9",
]
BROKEN_LINES = ["two words=1", 'B="open', "C=${", "D=${B:x}", "D=${UNSET:?needed}", "!=1", "B=1#x", "C= # x", "D=a b", "B='$A'", 'C="\\$A"']


class Project:
    """`files` has the text of each file by its path. The main file is `compose.yaml`."""

    def __init__(self, seed: int, repository: str) -> None:
        self.random, self.repository, self.count = random.Random(seed), repository, 0
        self.files: dict[str, str] = {}
        self.add_environment_file(".env")
        main = self.document(".", ["a", "b"], depth=0)
        if self.chance(0.2):
            main += "---\n" + self.override(["a", "b"])
        if self.chance(0.3):
            main = f"name: Shop.{self.word()}\n{main}"
        self.files["compose.yaml"] = main
        for name in "compose.override.yaml", "docker-compose.override.yml":
            if self.chance(0.3):
                self.files[name] = self.override(["a", "b"])
        if self.chance(0.15):
            self.files["prod/more.yaml"] = self.override(["a"])
            self.files[".env"] = "COMPOSE_FILE=compose.yaml:prod/more.yaml\n" + self.files.get(".env", "").lstrip("\ufeff")

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def word(self) -> str:
        self.count += 1
        return f"w{self.count}"

    def expression(self, depth: int = 0) -> str:
        name = self.random.choice(NAMES)
        if depth > 2 or self.chance(0.25):
            return self.word()
        if self.chance(0.15):
            return self.random.choice(["$GIVEN.", "${GIVEN:?needed}", "${EMPTY?needed}", "$A-", f"${{{name}}}"])
        text = f"${{{name}{self.random.choice([':-', ':-', '-', ':+', '+'])}{self.expression(depth + 1)}}}"
        return text + self.expression(depth + 1) if self.chance(0.3) else text

    def image(self) -> str:
        return json.dumps(f"{self.repository}:{self.word()}.{self.expression()}")

    def assignment(self) -> str:
        values = [self.expression(), self.expression(), f'"{self.expression()}"', f"'{self.word()}'", '"\\0101"']
        value = self.random.choice(values) + self.random.choice(["", "", "  ", " # B=comment"])
        name = self.random.choice(["", "", "export ", "  "]) + self.random.choice(NAMES[:-1])
        return name + self.random.choice(["=", "=", " = ", ": "]) + self.random.choice([value] * 5 + ["", '""'])

    def add_environment_file(self, path: str, probability: float = 0.85) -> None:
        if not self.chance(probability):
            return
        lines = [self.assignment() for _ in range(self.random.randrange(7))] + self.random.sample(OTHER_LINES, 2)
        if self.chance(0.06):
            lines.append(self.random.choice(BROKEN_LINES))
        self.random.shuffle(lines)
        ending = self.random.choice(["\n", "\n", "\r\n"])
        self.files[os.path.normpath(path)] = self.random.choice(["", "", "\ufeff"]) + ending.join(lines) + self.random.choice(["", ending])

    def volumes(self) -> str:
        return f"[{{type: image, source: {self.image()}, target: /{self.random.choice('xy')}}}]"

    def service(self, directory: str, siblings: list[str], depth: int) -> str:
        """Returns a service that has an image, of its own or through `extends`."""
        fields = []
        if siblings and self.chance(0.3):
            fields.append(f"extends: {self.random.choice(siblings)}")
        elif depth < 3 and self.chance(0.25):
            folder = self.word()
            self.files[os.path.normpath(f"{directory}/{folder}/base.yaml")] = (
                f"services:\n  unused: {{image: {self.image()}}}\n  base: {self.service(f'{directory}/{folder}', ['unused'], depth + 1)}\n"
            )
            # It has no effect on a file that is only extended.
            self.add_environment_file(f"{directory}/{folder}/.env", 0.3)
            fields.append(f"extends: {{file: '${{UNSET:-{folder}}}/base.yaml', service: base}}")
        if not fields or self.chance(0.3):
            fields.append(self.random.choice(["image: {}", "<<: {{image: {}}}"]).format(self.image()))
        if self.chance(0.2):
            fields.append(f"volumes: {self.volumes()}")
        if self.chance(0.1):
            fields.append("profiles: [rare]")
        return "{" + ", ".join(fields) + "}"

    def document(self, directory: str, names: list[str], depth: int) -> str:
        """The relative paths begin in `directory`."""
        text = "services:\n" + "".join(f"  {name}: {self.service(directory, names[:index], depth)}\n" for index, name in enumerate(names))
        if depth < 2 and self.chance(0.4):
            text += f"include:\n- {self.include(directory, depth + 1)}\n"
        return text

    def include(self, directory: str, depth: int) -> str:
        folder, name = self.word(), self.word()
        paths, fields, project = [f"{folder}/part.yaml"], [], f"{directory}/{folder}"
        if self.chance(0.2):
            fields.append(f"project_directory: {folder}/root")
            project += "/root"
            self.files[os.path.normpath(f"{project}/README.md")] = "The project's directory.\n"
        self.add_environment_file(f"{project}/.env")
        self.files[os.path.normpath(f"{directory}/{paths[0]}")] = self.document(project, [name], depth)
        if self.chance(0.3):
            paths.append(f"{folder}/change.yaml")
            self.files[os.path.normpath(f"{directory}/{paths[1]}")] = self.override([name])
        if depth == 1 and self.chance(0.3):
            fields.append(f"env_file: [{folder}/1.env, {folder}/2.env]")
            for number in 1, 2:
                self.add_environment_file(f"{directory}/{folder}/{number}.env", 1)
        return paths[0] if len(paths) == 1 and not fields else "{" + ", ".join([f"path: {json.dumps(paths)}", *fields]) + "}"

    def override(self, names: list[str]) -> str:
        name = self.random.choice(names)
        changes = [
            f"{{image: {self.image()}}}",
            f"{{image: {self.image()}}}",
            f"!override {{image: {self.image()}}}",
            # Compose rejects null unless it hides an earlier image, so no service gets both.
            "{image: null, restart: always}" if name == "a" else "{image: !reset null, build: .}",
            f"{{volumes: {self.volumes()}}}",
            f"{{volumes: !override {self.volumes()}}}",
            "{volumes: !reset []}",
            "{volumes: ['./data:/x:ro']}",
        ]
        return f"services:\n  {name}: {self.random.choice(changes)}\n"
