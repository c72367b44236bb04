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
    typedef unsigned char bytes16 __attribute__((vector_size(16)));
    typedef unsigned short pairs8 __attribute__((vector_size(16)));
    typedef unsigned char bytes8 __attribute__((vector_size(8)));
    bytes16 a, b;
    __builtin_memcpy(&a, one, 16);
    __builtin_memcpy(&b, other, 16);
    // NEON has no movemask. A narrowing shift (SHRN) leaves four bits for each byte instead.
    unsigned long long unequal = (unsigned long long)__builtin_convertvector((pairs8)(a != b) >> 4, bytes8);
    return unequal ? __builtin_ctzll(unequal) / 4 : 16;
#endif
}
