#pragma once

// OpenSSL calls its plain hash functions deprecated since 3.0. They are used all the same: their state is a value
// without allocations, which EVP's is not, and both run the same code for the processor at hand.
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/sha.h>
