#include "setup.h"

#include <openssl/crypto.h>

// By default, libcrypto frees its global state in exit(), which crashes any thread that is still using it.
// Only the first call into libcrypto can turn that off, so this runs before main().
__attribute__((constructor)) static void disable_cleanup_at_exit(void) {
    OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
}
