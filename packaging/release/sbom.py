"""Prints the software bill of materials (SBOM) of a release program, or of an image that contains it, as CycloneDX 1.6 JSON."""

import argparse
import email.parser
import json
import re
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import IO, Any
from urllib.parse import quote

ROOT = Path(__file__).resolve().parents[2]
# The program's libraries and the image's packages come from this release of Debian.
DEBIAN = "12"

Component = dict[str, Any]


def library(name: str, version: str, purl: str) -> Component:
    return {"type": "library", "bom-ref": purl, "name": name, "version": version, "purl": purl}


def debian_package(name: str, version: str, architecture: str) -> Component:
    return library(name, version, f"pkg:deb/debian/{quote(name)}@{quote(version)}?arch={architecture}&distro=debian-{DEBIAN}")


def swift_packages() -> Iterator[Component]:
    """Package.resolved also has packages that are never compiled. The notices name those that are linked."""
    notices = (ROOT / "THIRD-PARTY-NOTICES.md").read_text().partition("## Statically linked")[2].partition("\n## ")[0]
    linked = set(re.findall(r"[\w-]+", notices))
    for pin in json.loads((ROOT / "Package.resolved").read_text())["pins"]:
        if pin["identity"] in linked:
            path, version = pin["location"].removeprefix("https://").removesuffix(".git"), pin["state"]["version"]
            yield library(pin["identity"], version, f"pkg:swift/{path}@{version}")


def static_libraries(program: Path) -> Iterator[Component]:
    lines = subprocess.check_output([ROOT / "packaging/linked-libraries.sh", program], text=True)
    for line in lines.splitlines():
        name, version, license_expression = line.split(maxsplit=2)
        yield {**debian_package(name, version, "source"), "licenses": [{"expression": license_expression}]}


def member(archive: tarfile.TarFile, name: str | tarfile.TarInfo) -> IO[bytes]:
    file = archive.extractfile(name)
    if file is None:
        raise ValueError(f"{name} is not a regular file")
    return file


def image_files(image: Path) -> dict[str, str]:
    """Maps the paths in an image archive to their text, which is read only for dpkg's status files."""
    files = {}
    with tarfile.open(image) as archive:
        for name in json.load(member(archive, "manifest.json"))[0]["Layers"]:
            with tarfile.open(fileobj=member(archive, name), mode="r|*") as layer:
                for entry in layer:
                    is_status = entry.isfile() and re.fullmatch(r"var/lib/dpkg/status(\.d/[^/]+)?", entry.name)
                    files[entry.name] = member(layer, entry).read().decode() if is_status else ""
    return files


def image_packages(files: dict[str, str]) -> list[Component]:
    components = {}
    for record in filter(str.strip, "\n\n".join(filter(None, files.values())).split("\n\n")):
        fields = email.parser.HeaderParser().parsestr(record.strip())
        component = debian_package(fields["Package"], fields["Version"], fields["Architecture"])
        # Debian's advisories name source packages. Trivy takes them from these properties.
        source, _, source_version = fields.get("Source", fields["Package"]).partition(" ")
        properties = {"SrcName": source, "SrcVersion": source_version.strip("()") or fields["Version"]}
        component["properties"] = [{"name": f"aquasecurity:trivy:{key}", "value": value} for key, value in properties.items()]
        components[component["purl"]] = component
    if not components:
        raise ValueError("the image records no Debian packages")
    return list(components.values())


def ci_tools(files: dict[str, str]) -> Iterator[Component]:
    """The programs of the CI image that do not come from Debian."""
    lines = (ROOT / "packaging/ci-tools.txt").read_text().splitlines()
    for name, version in sorted({tuple(line.split()[:2]) for line in lines if line and not line.startswith("#")}):
        if f"usr/bin/{name}" in files:
            yield {**library(name, version, f"pkg:generic/{name}@{version}"), "type": "application"}


def document(program: Path, version: str, swift: str, image: Path | None) -> dict[str, Any]:
    linked = [library("swift", swift, f"pkg:github/swiftlang/swift@swift-{swift}-RELEASE"), *swift_packages(), *static_libraries(program)]
    subject: Component = {"type": "application", "bom-ref": "edgenode", "name": "edgenode", "version": version}
    dependencies = {"edgenode": linked}
    if image:
        files = image_files(image)
        system = {"type": "operating-system", "bom-ref": "debian", "name": "debian", "version": DEBIAN}
        dependencies |= {"image": [subject, system, *ci_tools(files)], "debian": image_packages(files)}
        subject = {"type": "container", "bom-ref": "image", "name": image.stem, "version": version}
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {"component": subject},
        "components": [component for components in dependencies.values() for component in components],
        "dependencies": [{"ref": name, "dependsOn": [part["bom-ref"] for part in parts]} for name, parts in dependencies.items()],
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", type=Path, required=True, help="the release program")
    parser.add_argument("--version", required=True, help="the program's version")
    parser.add_argument("--swift", required=True, help="the version of the Swift toolchain that built it")
    parser.add_argument("--image", type=Path, help="an archive from build-image.py")
    options = parser.parse_args()
    if not (ROOT / "Package.resolved").exists():
        sys.exit("error: Package.resolved is missing; build the program in this checkout")
    try:
        print(json.dumps(document(options.program, options.version, options.swift, options.image), indent=2))
    except (OSError, ValueError, LookupError, tarfile.TarError, subprocess.CalledProcessError) as error:
        sys.exit(f"error: cannot write the SBOM: {error}")


if __name__ == "__main__":
    main()
