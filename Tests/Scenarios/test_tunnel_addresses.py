"""A tunnel leads no device to a service on the node's own machine (docs/reference/client-behavior.md)."""

import json

from harness import PROGRAM, basic, wait_until
from networks import isolate
from requirements import needs_root
from sites import SiteScenario
from test_registry_tunnel import ask_through, settings_of
from token_registry import Certificate, TokenRegistry
from upstreams import Image, Registry

OUTSIDE = "192.0.2.7"
LOGIN = basic("shop", "secret")
ADDRESSES = {"outside.example": OUTSIDE, "loop.example": "127.0.0.1", "zero.example": "0.0.0.0", "mapped.example": "::ffff:127.0.0.1"}


class Everywhere(TokenRegistry):
    address, port = "0.0.0.0", 443


@needs_root
class Destinations(SiteScenario):
    def test_only_addresses_of_the_network_are_reached(self) -> None:
        isolate(self, f"{OUTSIDE}/32")
        local = [*list(ADDRESSES)[1:], "localhost:443"]
        certificate = Certificate(*ADDRESSES, "localhost")
        server = self.serve(Everywhere(certificate, LOGIN))
        server.add("vendor/agent", "1", Image("agent"))
        source = self.serve(Registry())
        self.head_office("".join(source.table(name) for name in ["outside.example", *local]))
        shop = self.machine("oslo-1")
        del shop.environment["HTTPS_PROXY"]
        shop.environment["SSL_CERT_FILE"] = str(shop.write("registry.crt", certificate.pem))
        hosts = shop.write("hosts", "127.0.0.1 localhost\n" + "".join(f"{address} {name}\n" for name, address in ADDRESSES.items()))
        shop.program = shop.write("program", f"#!/bin/sh\nexec unshare --mount sh -ec 'mount --bind {hosts} /etc/hosts; exec \"$@\"' sh {PROGRAM} \"$@\"\n")
        shop.program.chmod(0o700)
        shop.command("join", self.add_site("oslo"))
        shop.start()
        wait_until(lambda: "outside.example" in str(settings_of(shop)), "the shop learns the names")
        ca = settings_of(shop)["registryAuthority"]

        self.assertEqual(self.expect(ask_through(shop, "outside.example:443", ca, "GET", "/downloads/file"), 200).body, b"a web page")
        server.requests.clear()
        for name in local:
            with self.subTest(name):
                reply = ask_through(shop, name if ":" in name else f"{name}:443", ca, "GET", "/downloads/file")
                self.assertIn(b"local to the node's machine", self.expect(reply, 502).body)
        self.assertEqual(server.requests, [])

        with self.subTest("the token service that a registry names"):
            server.realm = "https://loop.example/token"
            issued = ask_through(shop, "outside.example:443", ca, "GET", "/v2/token?service=edgenode&scope=repository:vendor/agent:push", LOGIN)
            session = "Bearer " + json.loads(issued.body)["token"]
            reply = ask_through(shop, "outside.example:443", ca, "POST", "/v2/vendor/agent/blobs/uploads/", session)
            self.assertIn(b"local to the node's machine", self.expect(reply, 502).body)
            self.assertEqual([path for _, path, _ in server.requests], ["/v2/"])
