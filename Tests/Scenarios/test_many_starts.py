"""A node's threads use many types for the first time at the same moment, just after its start (RuntimeTypes.swift)."""

import contextlib
import http.client
import os
import ssl
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from urllib.parse import urlsplit

from dates import preload
from harness import Scenario, wait_until
from layer_updates import Tunnel
from sites import SiteScenario
from upstreams import Image, Registry

# Stops an event loop's thread while it builds a type's metadata, as a busy machine does. A release program has the
# runtime inside, so the library has no effect on it.
DELAYS = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

void swift_initEnumMetadataMultiPayload(void *type, size_t flags, size_t count, void *layouts) {
    char thread[16];
    prctl(PR_GET_NAME, thread);
    if (strncmp(thread, "NIO-", 4) == 0) usleep(20000);
    ((typeof(&swift_initEnumMetadataMultiPayload))dlsym(RTLD_NEXT, __func__))(type, flags, count, layouts);
}
"""
REGISTRIES = [f"registry-{number}.test" for number in range(4)]


class Starts(Scenario):
    def registries(self):
        """Returns their configuration. They are behind a proxy, whose connections build their types in the order that can crash."""
        folder = self.node().folder
        request = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=registry -keyout key -out crt -addext"
        names = ",".join(f"DNS:{name}" for name in REGISTRIES)
        subprocess.run([*request.split(), f"subjectAltName={names}"], cwd=folder, check=True, capture_output=True)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(folder / "crt", folder / "key")
        registry = self.serve(type("TLSRegistry", (Registry,), {"tls": tls})())
        registry.add("app", "1", Image("app"))
        proxy = self.serve(Tunnel(SimpleNamespace(port=urlsplit(registry.url).port)))
        tables = "".join(f'[[registry.upstream]]\nname = "{name}"\nurl = "https://{name}"\n' for name in REGISTRIES)
        return f'[registry]\nfresh_for = "0s"\n{tables}[upstream]\nproxy = "{proxy.url}"\nca_files = ["{folder}/crt"]\n'

    def delay_metadata(self, node):
        library = node.folder / "delays.so"
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", library, node.write("delays.c", DELAYS)], check=True)
        preload(node.environment, library)

    def restart_and_pull(self, node):
        """The pulls make the node open its first connections at the same time."""

        def pull(registry):
            with contextlib.suppress(OSError, http.client.HTTPException):
                return node.ask("GET", f"/v2/{registry}/app/manifests/1").status

        node.stop()
        node.start()
        with ThreadPoolExecutor(len(REGISTRIES)) as pool:
            statuses = list(pool.map(pull, REGISTRIES))
        if None in statuses:
            wait_until(lambda: node.process.poll() is not None, "the node that dropped a connection has ended", 15)
            node.process.check()
        self.assertEqual(statuses, [200] * len(REGISTRIES), node.log)


class FirstConnections(Starts):
    def test_slow_threads_open_them_together(self):
        node = self.node()
        node.configure(self.registries())
        self.delay_metadata(node)
        for _ in range(3):
            self.restart_and_pull(node)


class ManyStarts(Starts, SiteScenario):
    def test_an_enrolled_node_never_crashes(self):
        """Ends after EDGENODE_REPEATS starts, or after ten minutes."""
        self.head_office()
        shop = self.enrolled_shop("shop", more=self.registries())
        self.delay_metadata(shop)
        starts, deadline = 0, time.monotonic() + 600
        while starts < int(os.environ.get("EDGENODE_REPEATS", "300")) and time.monotonic() < deadline:
            self.restart_and_pull(shop)
            starts += 1
        print(f"{starts} starts")
