"""Every image in a source is either taken or reported with its file and line."""

import re

from harness import wait_until
from layer_updates import APP
from rollouts import RolloutScenario
from upstreams import Image

# Each line that ends with `# warns` or `# absent` must be reported, and no other. The latter needs a lookup.
OPERATORS = """\
kind: Cluster
spec: {imageName: "APP:v1", imagePullPolicy: Always, imagePullSecrets: [{name: login}]}
status: {image: "APP:old"}
---
kind: Kafka
spec: {kafka: {image: "APP:v2"}}
---
kind: HelmRelease
spec:
  values:
    image: {registry: registry.test, repository: app, tag: v3, pullPolicy: Always}
    proxy: {image: {repository: APP, tag: ""}} # warns
    metrics: {enabled: false, image: "APP:absent"} # warns
    sidecarImage: APP:absent # absent
    other: {image: "unlisted.test/app:1"} # warns
---
kind: Workflow
spec:
  templates:
  - container: {image: "APP:v4"}
  - script: {image: "{{inputs.parameters.name}}"} # warns
---
apiVersion: kyverno.io/v1
kind: ClusterPolicy
spec: {rules: [{validate: {pattern: {spec: {containers: [{image: "*:*"}]}}}}]} # warns
---
kind: CustomResourceDefinition
spec: {properties: {image: {type: string}}}
---
kind: Pod
spec:
  volumes: [{image: {reference: "APP:v5", pullPolicy: Always}}]
  containers:
  - image: APP:v5
    args: ["--helper-image=APP:absent", "-init", "APP:v8"] # absent
    env: [{name: IMAGE_KEY, value: hunter2}] # warns
---
kind: ConfigMap
data:
  pod.yaml: |
    name: helper
    image: APP:absent # absent
""".replace("APP", APP)

COMPOSE = """\
x-base: &base {image: "APP:${TAG}"}
services:
  image-server:
    <<: *base
    restart: always
    volumes: [{type: image, source: "APP:v7", target: /data, image: {subpath: data}}]
""".replace("APP", APP)


class SourceWarnings(RolloutScenario):
    def test_images_are_taken_or_reported(self):
        hq = self.office(*(Image(str(number)) for number in range(8)))
        top, linked = hq.folder / "k8s", hq.folder / "shared"
        top.mkdir()
        linked.mkdir()
        (top / "operators.yaml").write_text(OPERATORS)
        (linked / "compose.yaml").write_text(COMPOSE)
        (linked / ".env").write_text("TAG: v6\n")
        (top / "shared").symlink_to(linked)
        (linked / "loop").symlink_to(top)
        (top / "broken").symlink_to("absent")

        def marked(*marks):
            lines = enumerate(OPERATORS.splitlines(), 1)
            return sorted(["broken", *(f"operators.yaml:{number}" for number, line in lines if line.endswith(marks))])

        expected = marked("# warns", "# absent")

        def reported(text):
            self.assertNotIn("hunter2", text)
            return sorted(re.findall(r"k8s/(\S+): skipped", text))

        refused = hq.command("rollout", "create", "till", "--to", "*", "--from", top, "--strict", check=False)
        self.assertEqual((refused.returncode, reported(refused.stderr)), (65, expected))
        self.assertEqual(reported(hq.command("warm", top).stderr), expected)
        taken = sorted(set(re.findall(rf"{APP}:\S+", hq.command("ls").stdout)))
        self.assertEqual(taken, [f"{APP}:v{number}" for number in range(1, 9)])
        self.assertEqual(reported(hq.command("export", top, "--output", hq.folder / "bundle.tar").stderr), expected)
        hq.configure(f'{self.upstream(self.source)}[keep]\nimages = ["{top}"]\n')
        self.assertEqual(reported(hq.command("config", "check").stderr), marked("# warns"))
        self.restart(hq)
        wait_until(lambda: reported(hq.log) == expected, "the node logs the warnings")
        (top / "values.yaml").write_text("image: unlisted.test/app:1\n")
        for command in ["warm"], ["export", "--output", hq.folder / "empty.tar"], ["rollout", "create", "x", "--to", "*", "--from"]:
            result = hq.command(*command, top / "values.yaml", check=False)
            self.assertEqual((result.returncode, reported(result.stderr)), (65, ["values.yaml:1"]))
        (top / "go.mod").write_text("module corp.test/till\n")
        self.assertIn("operators.yaml:2: skipped all images below", hq.command("warm", top).stderr)
