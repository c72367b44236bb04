#pragma once

#include <zstd.h>

// Two instructions that Swift does not expose, for the match finders of ZstdRebuild.

#ifdef __SSE2__
#include <emmintrin.h>
#endif

/// Starts loading a cache line. The address need not be valid.
static inline void edgenode_prefetch(const void *address) { __builtin_prefetch(address); }

/// Compares 16 bytes, and returns how many are equal before the first difference.
static inline long edgenode_common_prefix16(const void *one, const void *other) {
#ifdef __SSE2__
    __m128i equal = _mm_cmpeq_epi8(_mm_loadu_si128((const __m128i *)one), _mm_loadu_si128((const __m128i *)other));
    return __builtin_ctz(~_mm_movemask_epi8(equal));
#else
    _Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the first byte must be the lowest");
    unsigned long long a[2], b[2];
    __builtin_memcpy(a, one, 16);
    __builtin_memcpy(b, other, 16);
    unsigned long long low = a[0] ^ b[0], high = a[1] ^ b[1];
    return low ? __builtin_ctzll(low) / 8 : high ? 8 + __builtin_ctzll(high) / 8 : 16;
#endif
}
