#pragma once

/// Returns the content of a file in scripts/, or NULL if it is not embedded.
const char *edgenode_client_script(const char *name);
