#include "version.h"

// scripts/version.sh reads the release here.
#define RELEASE "0.7.0"

// packaging/version-object.sh compiles this file again with BUILD, and the linker prefers that definition.
#ifndef BUILD
#define BUILD ""
__attribute__((weak))
#endif
const char *edgenode_version(void) { return RELEASE BUILD; }
