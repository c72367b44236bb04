"""Other threads keep running while a command exits, so the libraries that they use must stay usable."""

import subprocess

from harness import Scenario

# The destructor runs after the exit handlers, which is as late as another thread can call libcrypto.
PROBE = r"""
#include <openssl/hmac.h>
#include <stdio.h>

__attribute__((destructor)) static void probe(void) {
    unsigned char code[32], text[] = "text";
    int is_signed = HMAC(EVP_sha256(), "key", 3, text, 4, code, NULL) != NULL;
    fprintf(stderr, "libcrypto %s at exit\n", is_signed ? "works" : "fails");
}
"""


class Exit(Scenario):
    def test_libcrypto_is_usable_until_the_process_has_ended(self):
        node = self.node()
        node.configure("")
        library = node.folder / "probe.so"
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", library, node.write("probe.c", PROBE), "-lcrypto"], check=True)
        node.environment["LD_PRELOAD"] = str(library)
        result = node.command("tls", "init", check=False)
        self.assertEqual((result.returncode, result.stderr.splitlines()[-1:]), (0, ["libcrypto works at exit"]))
