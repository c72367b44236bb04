"""During an outage, go finds the module of a package although only a peer has its zip (docs/reference/go-proxy.md)."""

import io
import zipfile

from harness import wait_until
from test_zone_copies import ZoneScenario, why
from upstreams import module_zip

# The module that each request is tested with. The first request stores that module's zip on the node.
MODULES = {"@v/v1.0.0.info": "example.com/exact", "@v/list": "example.com/listed", "@latest": "example.com/newest"}


def zip_with_package(module):
    output = io.BytesIO(module_zip(module))
    with zipfile.ZipFile(output, "a") as archive:
        archive.writestr(zipfile.ZipInfo(f"{module}@v1.0.0/cmd/hello/main.go"), "package main\n")
    return output.getvalue()


class PackagePaths(ZoneScenario):
    def test_a_directory_in_the_zip_of_a_peer_is_not_a_module(self):
        zips = {f"/{module}/@v/v1.0.0.zip": zip_with_package(module) for module in MODULES.values()}
        self.modules.hook = lambda request: (200, {}, zips[request.path]) if request.path in zips else None
        self.sums.add(zips.values())
        holder, node = self.zone(2, cluster="copies = 1")
        versions = [f"{module}@v1.0.0" for module in MODULES.values()]
        holder.command("warm", *versions)
        wait_until(lambda: all(why(node, version)["holders"] for version in versions), "the node knows who has the modules", 30)
        self.cut()

        for file, module in MODULES.items():
            with self.subTest(file):
                self.assertFalse(why(node, f"{module}@v1.0.0")["complete"])
                reply = self.expect(node.ask("GET", f"/{module}/cmd/hello/{file}"), 404)
                self.assertIn(f"is a directory of the module {module}", reply.body.decode())
                # A directory that the zip lacks may be another module.
                self.expect(node.ask("GET", f"/{module}/cmd/other/{file}"), 503)
