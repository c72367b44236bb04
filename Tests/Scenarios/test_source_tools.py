"""Sources whose meaning kustomize or helm decides, compose projects, quadlets, toolchains and --strict."""

import json
import os
import subprocess

from harness import ROOT
from layer_updates import APP
from requirements import needs_root, needs_tools
from rollouts import RolloutScenario, fleet
from upstreams import Image, ModuleProxy, Server, module_zip

TOOLS = {"kubectl": "kubernetes/conda/bin/kubectl", "helm": "kubernetes/conda/bin/helm"}

RELEASE = """\
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: db}
spec:
  chart: {spec: {chart: db, version: 1.x, sourceRef: {kind: HelmRepository, name: corp}}}
  values: {number: 2}
"""


def pod(tag: str, name: str = "a") -> str:
    return f'apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}}}\nspec:\n  containers:\n  - {{name: a, image: "{APP}:{tag}"}}\n'


CHART = {
    "db/Chart.yaml": "apiVersion: v2\nname: db\nversion: 1.0.0\n",
    "db/values.yaml": "number: 1\n",
    "db/templates/pod.yaml": pod("v{{ .Values.number }}"),
}


class ChartRepository(Server):
    def __init__(self, archive: bytes) -> None:
        super().__init__()
        self.archive = archive

    def answer(self, request):
        index = {"apiVersion": "v1", "entries": {"db": [{"apiVersion": "v2", "name": "db", "version": "1.0.0", "urls": ["db.tgz"]}]}}
        return 200, {}, json.dumps(index).encode() if request.path.endswith("index.yaml") else self.archive


class SourceTools(RolloutScenario):
    def start(self, files: dict[str, str], more: str = "") -> None:
        self.office(*(Image(str(number)) for number in range(4)), more=more)
        self.top = self.hq.folder / "repo"
        (self.hq.folder / "bin").mkdir()
        self.hq.environment["PATH"] = str(self.hq.folder / "bin")
        self.write(files)

    def write(self, files: dict[str, str]) -> None:
        for name, text in files.items():
            (self.top / name).parent.mkdir(parents=True, exist_ok=True)
            (self.top / name).write_text(text)

    def install(self, tool: str) -> None:
        (self.hq.folder / "bin" / tool).symlink_to(ROOT / ".cache" / TOOLS[tool])

    def attempt(self, source: str, *words, stdin: str | None = None):
        return self.hq.command("rollout", "create", "till", "--to", "*", "--from", self.top / source, *words, stdin=stdin, check=False)

    def tags(self, source: str, *words, stdin: str | None = None) -> list[str]:
        result = self.attempt(source, "--strict", *words, stdin=stdin)
        self.assertEqual(result.returncode, 0, result.stderr)
        return sorted(image.split("@")[0].split(":")[1] for image in fleet(self.hq)["rollouts"][0]["images"])

    def refused(self, source: str, pattern: str, *words) -> None:
        result = self.attempt(source, *words)
        self.assertEqual(result.returncode, 65, result.stderr)
        self.assertRegex(result.stderr, pattern)

    @needs_tools(TOOLS["kubectl"])
    def test_kustomizations(self) -> None:
        self.start({"base/pod.yaml": pod("v1"), "base/kustomization.yaml": "resources: [pod.yaml]\n"})
        self.write({"shop/pod.yaml": pod("v2", "b"), "shop/kustomization.yaml": "resources: [../base, pod.yaml]\n"})
        self.assertEqual(self.tags("."), ["v1", "v2"])
        self.refused("shop", r"kubectl is not installed.*kubectl kustomize \S+shop/ \| edgenode")
        self.install("kubectl")
        self.assertEqual(self.tags("shop"), ["v1", "v2"])
        self.write({"shop/kustomization.yaml": f"resources: [../base]\nimages: [{{name: {APP}, newTag: v3}}]\n", "base/pod.yaml": pod("unset")})
        self.assertEqual(self.tags("."), ["v2", "v3"])
        self.write({"shop/kustomization.yaml": "resources: [../absent]\n"})
        self.refused("shop", "kubectl exited with status 1.*absent")

    @needs_tools(TOOLS["helm"])
    def test_charts_and_releases(self) -> None:
        self.start({**CHART, "db/values-shop.yaml": "number: 3\n", "apps/db.yaml": RELEASE})
        helm = ROOT / ".cache" / TOOLS["helm"]
        self.refused("db", r"helm is not installed.*helm template \S+db/ \|")
        self.refused("apps", "db.yaml:1: .*no Helm or OCI repository.*helm template")
        output = subprocess.check_output([helm, "template", self.top / "db"], text=True)
        self.assertEqual(self.tags("apps", "--from", "-", stdin=output), ["v1"])
        self.install("helm")
        self.assertEqual(self.tags("db"), ["v1", "v3"])
        self.assertEqual(self.tags("db/values-shop.yaml"), ["v3"])
        archive = subprocess.check_output(["tar", "-czC", self.top, "db"])
        url = self.serve(ChartRepository(archive)).url
        self.write({"sources/corp.yaml": f"kind: HelmRepository\nmetadata: {{name: corp}}\nspec: {{url: '{url}'}}\n"})
        self.assertEqual(self.tags("apps", "--from", self.top / "sources"), ["v2"])
        source = f"{{repoURL: '{url}', chart: db, targetRevision: 1.0.0, helm: {{parameters: [{{name: number, value: '4'}}]}}}}"
        self.write({"argo.yaml": f"apiVersion: argoproj.io/v1alpha1\nkind: Application\nmetadata: {{name: db}}\nspec: {{source: {source}}}\n"})
        self.assertEqual(self.tags("argo.yaml"), ["v4"])

    def test_compose_projects(self) -> None:
        self.start({"a/compose.yaml": f"services:\n  a: {{image: '{APP}:v1'}}\n", "a/compose.override.yaml": f"services:\n  a: {{image: '{APP}:v2'}}\n"})
        self.write({"b/compose.yaml": f"include: [../a/compose.yaml]\nservices:\n  b: {{image: '{APP}:v3', profiles: [rare]}}\n"})
        self.assertEqual(self.tags("a"), ["v1", "v2"])
        self.assertEqual(self.tags("b"), ["v1", "v3"])
        self.assertEqual(self.tags("a/compose.yaml"), ["v1", "v2"])

    @needs_root
    def test_neither_a_node_nor_root_runs_a_tool_for_others(self) -> None:
        self.start({"base/pod.yaml": pod("v1"), "shop/pod.yaml": pod("v2"), "shop/kustomization.yaml": "resources: [../base/pod.yaml, pod.yaml]\n"})
        tool, mark = self.hq.folder / "bin/kubectl", self.hq.folder / "ran"
        tool.write_text(f"#!/bin/sh\n: >{mark}\nexec /usr/bin/yes\n")
        tool.chmod(0o755)
        self.hq.configure(f'{self.upstream(self.source)}[keep]\nimages = ["{self.top}/shop"]\n')
        self.assertIn("a node runs no other programs", self.hq.command("config", "check").stderr)
        self.hq.environment["SUDO_UID"] = "1000"
        self.refused("shop", "root does not run kubectl")
        del self.hq.environment["SUDO_UID"]
        os.chown(self.top / "shop/kustomization.yaml", 1000, 1000)
        self.refused("shop", "root does not run kubectl")
        self.assertFalse(mark.exists())
        os.chown(self.top / "shop/kustomization.yaml", 0, 0)
        self.refused("shop", "output exceeds the size limit")

    def test_quadlets_and_files_that_are_not_understood(self) -> None:
        self.start({"till.container": "[Container]\nImage=till.image\n", "till.image": f"[Image]\nImage={APP}:v1\n", "README.md": "Units\n"})
        self.write({"till.container.d/new.conf": f"[Container]\nImage={APP}:v2\n", "db.kube": "[Kube]\nYaml=/etc/db.yaml\n", "db.yaml": pod("v3")})
        self.assertEqual(self.tags("till.container"), ["v1", "v2"])
        self.assertEqual(self.tags("db.kube"), ["v3"])
        self.assertEqual(self.tags("."), ["v1", "v2", "v3"])
        self.write({"job.nomad": "job {}\n", "till.image": f"[Image]\nImage={APP}:v4\n"})
        self.refused(".", r"did not understand 1 file .*job\.nomad\n.*--strict", "--strict")
        self.assertEqual(self.hq.command("warm", "--strict", self.top, check=False).returncode, 65)
        self.assertEqual(fleet(self.hq)["rollouts"][0]["revision"], 3)
        self.assertIn("job.nomad", "".join(self.create(source=self.top)["notes"]))

    def test_a_toolchain_is_included_or_reported(self) -> None:
        proxy, version = self.serve(ModuleProxy()), "v0.0.1-go1.27.1.linux-arm64"
        files = {
            "info": json.dumps({"Version": version}).encode(),
            "mod": b"module golang.org/toolchain\n",
            "zip": module_zip("golang.org/toolchain", version),
        }
        proxy.hook = lambda request: version in request.path and (200, {}, files[request.path.rpartition(".")[2]]) or None
        self.start({"go.mod": "module till.test\ngo 1.27.1\nrequire lib.test/a v1.0.0\n"}, more=f'[go]\nupstreams = "{proxy.url}"\n')
        self.refused("go.mod", "left out the Go toolchain go1.27.1.*--toolchain linux/amd64", "--strict")
        self.assertNotIn("toolchain", self.attempt("go.mod", "--strict", "--toolchain", "none").stdout)
        self.assertIn(version, self.attempt("go.mod", "--strict", "--toolchain", "linux/arm64").stdout)
