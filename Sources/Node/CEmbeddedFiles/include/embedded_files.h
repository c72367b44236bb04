#pragma once

/// Returns the content of a file in scripts/, or NULL if it is not embedded.
const char *_Nullable edgenode_client_script(const char *_Nonnull name);

/// Returns the content of page.css.
const char *_Nonnull edgenode_page_style(void);
