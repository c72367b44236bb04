#pragma once

// This target has no interface. Linking it configures libcrypto.
