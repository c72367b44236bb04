// The functions that Debian sid's static Swift libraries need and that ../system-libraries.txt does not permit.
// If a later version of those libraries needs another one, linking or check-program.sh fails with its name.
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// The C23 variants also accept the prefix 0b, which the Swift libraries do not rely on.
long __isoc23_strtol(const char *text, char **end, int base) { return strtol(text, end, base); }
long long __isoc23_strtoll(const char *text, char **end, int base) { return strtoll(text, end, base); }
unsigned long __isoc23_strtoul(const char *text, char **end, int base) { return strtoul(text, end, base); }

int __isoc23_sscanf(const char *text, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    int count = vsscanf(text, format, arguments);
    va_end(arguments);
    return count;
}

size_t strlcpy(char *target, const char *source, size_t capacity) {
    size_t length = strlen(source);
    if (capacity > 0) {
        size_t count = length < capacity ? length : capacity - 1;
        memcpy(target, source, count);
        target[count] = 0;
    }
    return length;
}

size_t strlcat(char *target, const char *source, size_t capacity) {
    size_t used = strnlen(target, capacity);
    return used + strlcpy(target + used, source, capacity - used);
}

// std::__glibcxx_assert_fail reports a failed assertion in the C++ standard headers.
void _ZSt21__glibcxx_assert_failPKciS0_S0_(const char *file, int line, const char *function, const char *condition) {
    if (file && function && condition) fprintf(stderr, "%s:%d: %s: assertion failed: %s\n", file, line, function, condition);
    abort();
}

// std::ios_base_library_init is never called: <iostream> refers to it to demand a libstdc++ that initializes the
// standard streams itself. With versions before 13, the program does that by constructing a std::ios_base::Init.
void _ZSt21ios_base_library_initv(void) {}
void _ZNSt8ios_base4InitC1Ev(void *object);

__attribute__((constructor(101))) static void initialize_streams(void) {
    static char object;
    _ZNSt8ios_base4InitC1Ev(&object);
}
