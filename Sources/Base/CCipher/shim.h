#pragma once

#include <openssl/bn.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>
#include <openssl/ts.h>
#include <openssl/x509v3.h>

// Swift cannot call macros and variadic functions.

static inline EVP_PKEY *crypto_generate_p256(void) { return EVP_EC_gen("P-256"); }
static inline STACK_OF(X509) *crypto_certificates_new(void) { return sk_X509_new_null(); }
static inline int crypto_certificates_push(STACK_OF(X509) *list, X509 *item) { return sk_X509_push(list, item); }
static inline void crypto_certificates_free(STACK_OF(X509) *list) { sk_X509_free(list); }
static inline int crypto_names_count(const GENERAL_NAMES *names) { return sk_GENERAL_NAME_num(names); }
static inline GENERAL_NAME *crypto_name_at(const GENERAL_NAMES *names, int index) {
    return sk_GENERAL_NAME_value(names, index);
}

/// Removes the permitted IP networks from a certificate's name constraints, which invalidates its signature.
static inline int crypto_remove_address_constraints(X509 *certificate) {
    NAME_CONSTRAINTS *constraints = X509_get_ext_d2i(certificate, NID_name_constraints, NULL, NULL);
    if (!constraints) return 0;
    for (int index = sk_GENERAL_SUBTREE_num(constraints->permittedSubtrees) - 1; index >= 0; index--) {
        if (sk_GENERAL_SUBTREE_value(constraints->permittedSubtrees, index)->base->type != GEN_IPADD) continue;
        GENERAL_SUBTREE_free(sk_GENERAL_SUBTREE_delete(constraints->permittedSubtrees, index));
    }
    int result = X509_add1_ext_i2d(certificate, NID_name_constraints, constraints, 1, X509V3_ADD_REPLACE);
    NAME_CONSTRAINTS_free(constraints);
    return result == 1 && i2d_re_X509_tbs(certificate, NULL) > 0;
}

/// Checks an RFC 3161 response over `data`, and its signer's chain at `time`.
static inline int crypto_verify_timestamp(
    TS_RESP *response, const unsigned char *data, int size, X509 *root, STACK_OF(X509) *others, time_t time
) {
    TS_VERIFY_CTX *context = TS_VERIFY_CTX_new();
    X509_STORE *store = X509_STORE_new();
    X509_STORE_add_cert(store, root);
    X509_VERIFY_PARAM_set_time(X509_STORE_get0_param(store), time);
    TS_VERIFY_CTX_set_flags(context, TS_VFY_VERSION | TS_VFY_SIGNATURE | TS_VFY_DATA);
    // The context takes ownership of all three.
    TS_VERIFY_CTX_set_store(context, store);
    TS_VERIFY_CTX_set_certs(context, X509_chain_up_ref(others));
    TS_VERIFY_CTX_set_data(context, BIO_new_mem_buf(data, size));
    int result = TS_RESP_verify_response(context, response);
    TS_VERIFY_CTX_free(context);
    return result;
}
