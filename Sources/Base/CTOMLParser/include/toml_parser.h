// A C interface to toml++.
#pragma once

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef enum {
    CTOML_ERROR,
    CTOML_STRING,
    CTOML_INTEGER,
    CTOML_FLOAT,
    CTOML_BOOLEAN,
    CTOML_DATE,
    CTOML_ARRAY,
    CTOML_TABLE,
} ctoml_kind;

typedef struct ctoml_node {
    ctoml_kind kind;
    /// Counted from 1. It is 0 for an implicit table, such as `a` in `[a.b]`.
    uint32_t line;
    /// Set for the children of a table.
    const char *key;
    /// A string, or the message of an error.
    const char *text;
    /// An integer or a Boolean.
    int64_t integer;
    double number;
    const struct ctoml_node *children;
    size_t count;
} ctoml_node;

/// Returns the root table, or a node for the first syntax error. Release either with `ctoml_free`.
ctoml_node ctoml_parse(const char *text);

void ctoml_free(ctoml_node root);

#ifdef __cplusplus
}
#endif
