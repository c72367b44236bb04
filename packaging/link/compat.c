// Functions that the release program defines itself, so that it needs only what ../system-libraries.txt permits.
#include <string.h>

// swift-numerics refers to these two, which have a new symbol version in glibc 2.35. The same functions under their
// names for _Float64 and _Float32 have had one version since 2.27.
double hypotf64(double x, double y);
float hypotf32(float x, float y);

double hypot(double x, double y) { return hypotf64(x, y); }
float hypotf(float x, float y) { return hypotf32(x, y); }

// libpsl uses libidn2 and libunistring only for a list that it loads from a file, and in psl_str_to_utf8lower.
// edgenode only searches the built-in list, so the conversions report a failure.
const char uninorm_nfkc[1];

size_t u8_strlen(const char *text) { return strlen(text); }
int idn2_lookup_u8(const void *name, void *result, int flags) { return -1; }

void *u8_tolower(const void *text, size_t count, const char *language, const void *form, void *buffer, size_t *length) {
    return NULL;
}
