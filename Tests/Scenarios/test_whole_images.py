"""Every command gives the same verdict on an image, and clients agree with it in an outage (docs/reference/copies.md)."""

import gzip
import io
import json
import tarfile
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple

from attested_images import ARCHITECTURE, ARCHITECTURES, Part, attestation_of
from cluster import ClusterScenario, status
from docker_model import Docker29, PullError
from harness import Node, Scenario, wait_until
from machines import Machine
from requirements import needs_root, needs_tools
from story_clients import skopeo
from upstreams import INDEX, MANIFEST, Registry, descriptor, digest_of
from wan import inside

[OTHER] = set(ARCHITECTURES) - {ARCHITECTURE}
WITHOUT_COMPLETION = "[registry]\npublic = false\ncomplete_images = false\n"


def runnable(name: str, architecture: str) -> Part:
    """Returns an image with two layers that no other image has."""
    archives = []
    for layer in "base", "top":
        archive = io.BytesIO()
        with tarfile.open(fileobj=archive, mode="w") as files:
            files.addfile(tarfile.TarInfo(f"{name}-{architecture}-{layer}"))
        archives.append(archive.getvalue())
    config = {"os": "linux", "architecture": architecture, "config": {}, "rootfs": {"type": "layers", "diff_ids": list(map(digest_of, archives))}}
    return Part(config, [gzip.compress(archive, mtime=0) for archive in archives], "application/vnd.oci.image.layer.v1.tar+gzip")


def paths(part: Part) -> list[str]:
    """Returns the paths of a manifest, its configuration and its layers, in this order."""
    return [f"manifests/{part.digest}", *(f"blobs/{digest}" for digest in part.blobs)]


class Build:
    """An index of two attested platforms, and of a report that belongs to neither."""

    def __init__(self, registry: Registry, name: str, seed: str = "", provenance: int = 0) -> None:
        images = {architecture: runnable(name + seed, architecture) for architecture in ARCHITECTURES}
        unknown = {"os": "unknown", "architecture": "unknown"}
        report = Part({"report": name}, [name.encode()], "text/plain")
        entries: list[dict[str, Any]] = [{**descriptor(report.manifest, MANIFEST), "platform": unknown}]
        registry.add(name, report.digest, report)
        for architecture, image in images.items():
            attestation = attestation_of(image, provenance)
            notes = {"vnd.docker.reference.type": "attestation-manifest", "vnd.docker.reference.digest": image.digest}
            entries.append({**descriptor(image.manifest, MANIFEST), "platform": {"os": "linux", "architecture": architecture}})
            entries.append({**descriptor(attestation.manifest, MANIFEST), "platform": unknown, "annotations": notes})
            for part in image, attestation:
                registry.add(name, part.digest, part)
        self.manifest = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": entries}).encode()
        self.type = INDEX
        self.digest = digest_of(self.manifest)
        self.blobs: dict[str, bytes] = {}
        registry.add(name, "1", self)
        self.own = paths(images[ARCHITECTURE])
        self.attestation = paths(attestation_of(images[ARCHITECTURE], provenance))
        self.other = paths(images[OTHER])


class Row(NamedTuple):
    # What a client has requested after the tag.
    cached: Callable[[Build], Sequence[str]]
    is_whole: bool
    # Whether this machine's platform can be pulled with its attestation, and without.
    is_attested: bool
    is_runnable: bool


TABLE = {
    "whole": Row(lambda build: build.own + build.attestation, True, True, True),
    "other-inspected": Row(lambda build: build.own + build.attestation + build.other[:2], True, True, True),
    "other-begun": Row(lambda build: build.own + build.attestation + build.other[:3], False, True, True),
    "no-attestation": Row(lambda build: build.own, False, False, True),
    "no-statement": Row(lambda build: build.own + build.attestation[:2], False, False, True),
    "no-layer": Row(lambda build: build.own[:3] + build.attestation, False, False, False),
    "no-configuration": Row(lambda build: build.own[:1] + build.own[2:] + build.attestation, False, False, False),
    "only-attestation": Row(lambda build: build.attestation, False, False, False),
    "only-index": Row(lambda build: [], False, False, False),
}


def request(node: Node, name: str, wanted: Iterable[str]) -> None:
    for path in "manifests/1", *wanted:
        reply = node.ask("GET", f"/v2/r.test/{name}/{path}")
        assert reply.status == 200, reply


def fill(node: Node, registry: Registry) -> None:
    for name, row in TABLE.items():
        request(node, name, row.cached(Build(registry, name)))


def docker_29_pulls(node: Node, name: str) -> bool:
    try:
        return bool(Docker29.direct(node.url).pull(f"r.test/{name}", "1", ARCHITECTURE))
    except PullError:
        return False


def output(node: Node, *words: str) -> Any:
    return json.loads(node.command(*words, "--json").stdout)


def each(verdict: Callable[[str], bool], names: Iterable[str] = TABLE) -> dict[str, bool]:
    names = list(names)
    with ThreadPoolExecutor(len(names)) as pool:
        return dict(zip(names, pool.map(verdict, names), strict=True))


class Commands(ClusterScenario):
    def test_every_command_gives_the_verdict_of_the_table(self) -> None:
        registry = self.serve(Registry())
        node, neighbor = self.cluster(2, f"copies = 1\n{WITHOUT_COMPLETION}{registry.table('r.test')}")
        fill(node, registry)
        whole = {name: row.is_whole for name, row in TABLE.items()}
        for name, count in ("chart", 3), ("chart-without-layer", 2):
            chart = Part({"chart": name}, [name.encode()], "application/vnd.cncf.helm.chart.content.v1.tar+gzip")
            registry.add(name, "1", chart)
            request(node, name, paths(chart)[:count])
            whole[name] = count == 3
        registry.down = True

        def by_name(items: Iterable[Any], verdict: Callable[[Any], bool]) -> dict[str, bool]:
            return {item["name"].removeprefix("r.test/").removesuffix(":1"): verdict(item) for item in items}

        def accounts(asked: Node) -> list[Any]:
            return [output(asked, "why", f"r.test/{name}:1") for name in whole]

        self.assertEqual(by_name(output(node, "ls")["contents"], lambda item: item["complete"]), whole)
        self.assertEqual(by_name(output(neighbor, "ls", "--site")["contents"], lambda item: item["state"] == "available"), whole)
        own = accounts(node)
        self.assertEqual(by_name(own, lambda account: account["complete"]), whole)
        self.assertEqual(by_name(own, lambda account: account["offline"]["state"] == "available"), whole)
        wait_until(lambda: by_name(accounts(neighbor), lambda account: bool(account["holders"])) == whole, "the neighbor names the holder")
        self.assertEqual(status(neighbor)["offline"]["images"]["available"], sum(whole.values()))

        attested = {name: row.is_attested for name, row in TABLE.items()}
        self.assertEqual(each(lambda name: node.command("warm", "--check", f"r.test/{name}:1", check=False).returncode == 0), attested)
        self.assertEqual(each(lambda name: docker_29_pulls(node, name)), attested)


class ChoiceOfABuild(Scenario):
    def test_each_client_gets_the_newest_build_that_it_can_pull(self) -> None:
        registry = self.serve(Registry())
        node = self.node(WITHOUT_COMPLETION + registry.table("r.test"))

        def publish(name: str, cached: str, seed: str = "", provenance: int = 0) -> str:
            build = Build(registry, name, seed, provenance)
            request(node, name, TABLE[cached].cached(build))
            return build.digest

        # The builds for a client that needs the attestation, and for one that does not.
        expected = {"updated": (publish("updated", "whole"), publish("updated", "no-attestation", "2"))}
        first = publish("rebuilt", "whole")
        publish("rebuilt", "only-index", provenance=1)
        expected["rebuilt"] = first, publish("rebuilt", "only-index", provenance=2)
        expected["moved"] = (publish("moved", "no-attestation"),) * 2
        publish("moved", "only-index", "2")
        publish("never-whole", "no-attestation")
        expected["never-whole"] = (publish("never-whole", "no-attestation", "2"),) * 2
        registry.down = True
        for agent, position in ("docker/29.1.3 go/go1.25.5", 0), ("unknown", 0), ("docker/28.5.2 go/go1.24.9", 1), ("containerd/v2.1.4", 1):
            served = {name: digest_of(node.ask("GET", f"/v2/r.test/{name}/manifests/1", headers={"User-Agent": agent}).body) for name in expected}
            self.assertEqual(served, {name: builds[position] for name, builds in expected.items()}, agent)
        self.assertEqual(each(lambda name: docker_29_pulls(node, name), ["updated", "rebuilt"]), {"updated": True, "rebuilt": True})


@needs_root
@needs_tools("systemd-root/.stamp", "clients/usr/bin/skopeo")
class RealClients(Scenario):
    """Debian's clients, none of which needs the attestation. `Commands` has a model of docker 29."""

    PULLS = (
        "docker pull {image}",
        "podman --storage-driver vfs pull --tls-verify=false {image}",
        "ctr --namespace test image pull --plain-http --snapshotter native {image}",
    )

    def test_they_pull_offline_what_the_table_says(self) -> None:
        machine = Machine(self, "client")
        machine.run("systemctl start containerd docker && podman --storage-driver vfs image ls")
        network = f"/proc/{machine.pid}/ns/net"
        with inside(network):
            registry = self.serve(Registry())
            node = self.node(WITHOUT_COMPLETION + registry.table("r.test"))
            fill(node, registry)
            # The new build lacks its attestation, and these clients must not fall back to the whole one.
            request(node, "updated", TABLE["whole"].cached(Build(registry, "updated")))
            updated = Build(registry, "updated", "2")
            request(node, "updated", updated.own)
        registry.down = True
        expected = {name: row.is_runnable for name, row in TABLE.items()} | {"updated": True}
        for pull in self.PULLS:

            def succeeds(name: str, pull: str = pull) -> bool:
                command = pull.format(image=f"127.0.0.1:{node.port}/r.test/{name}:1")
                text = machine.run(f"{command} && echo pulled", check=False)
                print(command, *text.splitlines()[-2:], sep="\n  ", flush=True)
                return text.endswith("pulled\n")

            self.assertEqual(each(succeeds, expected), expected, pull)
        for listing in "docker image ls --digests", "podman --storage-driver vfs image ls --format json", "ctr --namespace test image ls":
            self.assertIn(updated.digest, machine.run(listing))

        def copies(name: str) -> bool:
            with inside(network):
                try:
                    skopeo("--src-tls-verify=false", f"docker://127.0.0.1:{node.port}/r.test/{name}:1", f"dir:{node.folder}/copy-{name}")
                except SystemExit as failure:
                    print(failure, flush=True)
                    return False
            return True

        self.assertEqual(each(copies, expected), expected)
        self.assertIn(digest_of((node.folder / "copy-updated/manifest.json").read_bytes()), updated.own[0])
