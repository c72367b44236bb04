#include "version.h"

// scripts/version.sh reads the release here.
#define RELEASE "0.5.0"

// Package.swift passes it on from the environment.
#ifndef BUILD
#define BUILD ""
#endif

const char *edgenode_version(void) { return RELEASE BUILD; }
