"""A command succeeds only if it has done its job for all that the sources name (docs/reference/prefetching.md, "Warnings")."""

import os
from pathlib import Path

from harness import PROGRAM, wait_until
from layer_updates import APP
from other_programs import wrapper
from rollouts import RolloutScenario, fleet, pins
from test_stock import problems
from upstreams import Image, ModuleProxy, module_zip

COMPOSE = f"services:\n  till:\n    image: {APP}:${{TAG:-v1}}\n"
POD = f"kind: Pod\nspec:\n  containers:\n  - image: {APP}:v1\n"
CHECK, RELEASE = ("warm", "--check"), ("rollout", "create", "till", "--to", "*", "--from")
TOOLCHAIN = "v0.0.1-go1.27.1.linux-arm64"


class SourcesScenario(RolloutScenario):
    def setUp(self) -> None:
        super().setUp()
        self.images = [Image(str(number)) for number in range(3)]
        self.proxy = self.serve(ModuleProxy())
        self.office(*self.images, more=f'[go]\nupstreams = "{self.proxy.url}"\n')
        self.count = 0

    def project(self, files: dict[str, str]) -> Path:
        self.count += 1
        top = self.hq.folder / f"project{self.count}"
        for name, text in files.items():
            (top / name).parent.mkdir(parents=True, exist_ok=True)
            (top / name).write_text(text)
        return top

    def exits(self, status: int, pattern: str, *words: str | Path, stdin: str | None = None) -> str:
        result = self.hq.command(*words, stdin=stdin, check=False)
        self.assertEqual(result.returncode, status, f"{words}: {result.stdout}{result.stderr}")
        self.assertRegex(result.stdout + result.stderr, pattern)
        return result.stdout


class Skipped(SourcesScenario):
    def test_a_skipped_image_fails_a_release_and_a_check(self) -> None:
        self.hq.command("warm", f"{APP}:v1")
        for files, pattern in [
            ({"op.yaml": f"kind: Operator\nspec: {{helperImage: {APP}}}\n"}, f"op.yaml:2: skipped {APP};"),
            ({"run.sh": f"docker run {APP}:v2\n"}, r"did not understand 1 file .*run\.sh"),
            ({"till.container": "[Container]\nImage=till.image\n"}, "skipped till.image"),
            ({"compose.yaml": COMPOSE + "    platform: $PLATFORM\n"}, "skipped the platform"),
            ({"flux.yaml": "apiVersion: kustomize.toolkit.fluxcd.io/v1\nkind: Kustomization\nspec: {path: apps}\n"}, "skipped the directory apps"),
        ]:
            top = self.project({"pod.yaml": POD, **files})
            self.exits(65, pattern, *RELEASE, top)
            self.exits(69, pattern, *CHECK, top)
            self.exits(0, pattern, "warm", top)
        self.assertEqual(fleet(self.hq)["rollouts"], [])

    def test_an_image_that_another_source_names_is_not_skipped(self) -> None:
        top = self.project({"pod.yaml": POD, "op.yaml": f"kind: Operator\nspec: {{helperImage: {APP}}}\n"})
        self.exits(0, "created revision 1", *RELEASE, top, "--from", f"{APP}:v2")
        self.exits(0, "everything can", *CHECK, top, f"{APP}:v2")
        self.exits(65, "--strict is set", *RELEASE, top, "--from", f"{APP}:v2", "--strict")

    def test_an_unknown_file_without_images_fails_only_a_check(self) -> None:
        top = self.project({"pod.yaml": POD, "nginx.conf": "types { image/png png; }\n"})
        self.exits(0, r"nginx\.conf", *RELEASE, top)
        self.exits(69, "cannot tell.*1 warning", *CHECK, top)

    def test_local_images_and_private_modules_are_counted(self) -> None:
        self.hq.environment["GOPRIVATE"] = "corp.test"
        asked = []
        self.proxy.hook = lambda request: asked.append(request.path)
        top = self.project({"compose.yaml": COMPOSE + "  tool: {build: .}\n", "go.mod": "module a.test\nrequire corp.test/lib v1.0.0\n"})
        compose, program = top / "compose.yaml", top / "go.mod"
        self.exits(0, "(?s)which compose builds.*skipped corp.test/lib", *RELEASE, compose, "--from", program)
        self.assertEqual(asked, [])
        self.assertEqual(
            self.exits(0, "note: .*which compose builds", *CHECK, compose, program),
            "the checked content can be pulled offline: 1 available; not checked: 1 locally built image, 1 GOPRIVATE module\n",
        )
        for command in CHECK, RELEASE:
            self.exits(65, "--strict is set", *command, compose, "--strict")
        self.exits(65, "nothing to check", *CHECK, program)

    def test_empty_input_fails_even_beside_another_source(self) -> None:
        for text in "", "\n# nothing\n", "---\n":
            for words in (*CHECK, "-"), ("warm", f"{APP}:v1", "-"), (*RELEASE, f"{APP}:v1", "--from", "-"):
                self.exits(65, "standard input names no image", *words, stdin=text)

    def test_a_toolchain_is_named_until_it_is_included(self) -> None:
        files = {
            "/tool.test/a/@v/v1.0.0.mod": b"module tool.test/a\ngo 1.27.1\n",
            f"/golang.org/toolchain/@v/{TOOLCHAIN}.info": f'{{"Version": "{TOOLCHAIN}"}}'.encode(),
            f"/golang.org/toolchain/@v/{TOOLCHAIN}.mod": b"module golang.org/toolchain\n",
            f"/golang.org/toolchain/@v/{TOOLCHAIN}.zip": module_zip("golang.org/toolchain", TOOLCHAIN),
        }
        self.proxy.hook = lambda request: (200, {}, files[request.path]) if request.path in files else None
        program = self.project({"go.mod": "module till.test\ngo 1.27.1\nrequire lib.test/a v1.0.0\n"})
        sources, note, included = (program, "tool.test/a@v1.0.0"), "left out the Go toolchain go1.27.1.*", ("--toolchains", "--platform", "linux/arm64")
        for source in sources:
            self.exits(0, f"{note}--toolchains", "warm", "--strict", source)
            self.exits(0, f"{note}--toolchains", *CHECK, source)
            self.exits(1, TOOLCHAIN, *CHECK, source, *included)
            self.exits(0, f"{note}--toolchain linux/amd64", *RELEASE, source)
        for source in reversed(sources):
            self.assertNotIn("left out", self.hq.command("warm", source, *included).stderr)
            self.exits(0, "everything can", *CHECK, source, *included)
            self.assertIn(TOOLCHAIN, self.hq.command(*RELEASE, source, "--toolchain", "linux/arm64").stdout)


class Unreadable(SourcesScenario):
    def setUp(self) -> None:
        super().setUp()
        if os.geteuid() == 0:
            self.hq.program = wrapper(self, "setpriv", "--bounding-set=-dac_override,-dac_read_search", PROGRAM)

    def lock(self, path: Path, mode: int = 0) -> None:
        self.addCleanup(path.chmod, path.stat().st_mode)
        path.chmod(mode)

    def test_no_file_is_taken_for_absent(self) -> None:
        quadlet, module = f"[Container]\nImage={APP}:v1\n", "module a.test\nrequire lib.test/a v1.0.0\n"
        included = {"compose.yaml": "include: [{path: db/part.yaml, env_file: db/db.env}]\n", "db/part.yaml": COMPOSE, "db/db.env": ""}
        for files, locked, source in [
            ({"compose.yaml": COMPOSE, ".env": "TAG=v2\n"}, ".env", "compose.yaml"),
            ({"compose.yaml": COMPOSE, "compose.override.yaml": COMPOSE}, "compose.override.yaml", "compose.yaml"),
            (included, "db/part.yaml", "compose.yaml"),
            (included, "db/db.env", "compose.yaml"),
            ({"compose.yaml": "services:\n  a: {extends: {file: b.yaml, service: till}}\n", "b.yaml": COMPOSE}, "b.yaml", "compose.yaml"),
            ({"a.container": quadlet, "a.container.d/b.conf": quadlet}, "a.container.d", "a.container"),
            ({"pod.yaml": POD, "more/pod.yaml": POD}, "more", "."),
            ({"pod.yaml": POD, "more.json": "{}"}, "more.json", "."),
            ({"pod.yaml": POD, "Kustomization": "resources: [pod.yaml]\n"}, "Kustomization", "."),
            ({"pod.yaml": POD, "kustomization.yaml": "configMapGenerator: [{files: [a.ini]}]\n", "a.ini": ""}, "a.ini", "."),
            ({"values.yaml": f"image: {APP}:v1\n", "Chart.yaml": "name: a\n"}, "Chart.yaml", "values.yaml"),
            ({"go.mod": module, "go.sum": ""}, "go.sum", "."),
            ({"go.mod": module, "go.work": "use .\n"}, "go.work", "."),
        ]:
            top = self.project(files)
            self.lock(top / locked)
            result = self.hq.command("warm", top / source, check=False)
            self.assertIn(result.returncode, (65, 66), locked)
            self.assertRegex(result.stderr, f"{locked}.*cannot be read")

    def test_a_link_into_a_closed_directory_is_not_absent(self) -> None:
        for name, files in (".env", {"compose.yaml": COMPOSE}), ("go.sum", {"go.mod": "module a.test\n"}), ("b.yaml", {"a.yaml": POD}):
            top, closed = self.project(files), self.project({"target": ""})
            (top / name).symlink_to(closed / "target")
            self.lock(closed)
            self.assertRegex(self.hq.command("warm", top, check=False).stderr, f"edgenode: .*{name}: cannot be read: Permission denied")

    def test_the_settings_of_go_matter_only_for_modules(self) -> None:
        top = self.project({"go.mod": "module a.test\nrequire corp.test/lib v1.0.0\n", "env": "GOPRIVATE=corp.test\n"})
        self.hq.environment["GOENV"] = str(top / "env")
        self.lock(top / "env")
        self.exits(66, "env: cannot be read.*GOPRIVATE", "warm", top / "go.mod")
        self.exits(0, "0 failed", "warm", f"{APP}:v1")

    def test_keep_raises_a_problem_releases_nothing_and_keeps_what_it_can_read(self) -> None:
        top = self.project({"compose.yaml": COMPOSE, ".env": "TAG=v2\n"})
        keep = f'[keep]\nimages = ["{top}/compose.yaml"]\ninterval = "1s"\nafter_last_use = "0s"\n'
        self.hq.configure(self.upstream(self.source) + keep)
        self.restart(self.hq)

        def kept() -> list[int]:
            text = " ".join(pins(self.hq))
            return [number for number, image in enumerate(self.images, 1) if image.digest in text]

        wait_until(lambda: kept() == [2], "the image of .env is kept")
        self.lock(top / ".env")
        (top / "new").write_text(f"{COMPOSE}  db:\n    image: {APP}:v3\n")
        (top / "new").replace(top / "compose.yaml")
        wait_until(lambda: 3 in kept(), "an image without variables is kept")
        problem = wait_until(lambda: problems(self.hq).get("keep_list_unreadable"), "the file is a problem")
        self.assertIn(".env: cannot be read: Permission denied", problem["text"])
        self.assertEqual(kept(), [2, 3])
        self.exits(0, r"warning: keep\.images: .*\.env", "config", "check")
        (top / ".env").unlink()
        (top / ".env").touch()
        wait_until(lambda: kept() == [1, 3] and not problems(self.hq), "the problem ends, and the old image is released")
