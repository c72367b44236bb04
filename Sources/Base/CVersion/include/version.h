#pragma once

/// The release, and after a + the build that packages are made from: 0.3.0+1234.68d1233.
const char *edgenode_version(void);
