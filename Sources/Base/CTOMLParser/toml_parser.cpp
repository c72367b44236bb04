#include "toml_parser.h"

// Invalid input such as `[=` violates assertions of toml++ just before it reports the syntax error. They must neither
// abort nor, with NDEBUG, become assumptions of the optimizer.
#undef NDEBUG
#define TOML_ASSERT(condition) static_cast<void>(0)
#define TOML_HEADER_ONLY 1
#define TOML_ENABLE_FORMATTERS 0
#include <toml++/toml.h>

static const char *copy_string(std::string_view text) {
    char *copy = new char[text.size() + 1]();
    text.copy(copy, text.size());
    return copy;
}

static ctoml_node convert(const toml::node &value) {
    ctoml_node node{};
    node.line = value.source().begin.line;
    if (auto table = value.as_table()) {
        auto children = new ctoml_node[table->size()];
        node.kind = CTOML_TABLE;
        node.children = children;
        for (auto &&[key, child] : *table) {
            children[node.count] = convert(child);
            children[node.count++].key = copy_string(key.str());
            // An implicit table has the position of its child's header.
            if (child.source().begin == value.source().begin) node.line = 0;
        }
    } else if (auto array = value.as_array()) {
        auto children = new ctoml_node[array->size()];
        node.kind = CTOML_ARRAY;
        node.children = children;
        for (auto &child : *array) children[node.count++] = convert(child);
    } else if (auto string = value.as_string()) {
        node.kind = CTOML_STRING;
        node.text = copy_string(string->get());
    } else if (auto integer = value.as_integer()) {
        node.kind = CTOML_INTEGER;
        node.integer = integer->get();
    } else if (auto number = value.as_floating_point()) {
        node.kind = CTOML_FLOAT;
        node.number = number->get();
    } else if (auto boolean = value.as_boolean()) {
        node.kind = CTOML_BOOLEAN;
        node.integer = boolean->get();
    } else {
        node.kind = CTOML_DATE;
    }
    return node;
}

ctoml_node ctoml_parse(const char *text) {
    try {
        return convert(toml::parse(text));
    } catch (const toml::parse_error &error) {
        ctoml_node node{};
        node.kind = CTOML_ERROR;
        node.line = error.source().begin.line;
        node.text = copy_string(error.description());
        return node;
    }
}

void ctoml_free(ctoml_node root) {
    for (size_t index = 0; index < root.count; index++) ctoml_free(root.children[index]);
    delete[] root.children;
    delete[] root.key;
    delete[] root.text;
}
