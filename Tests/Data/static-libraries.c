// Uses each library that packaging/link/prepare.sh supplies, and prints results that are the same on every architecture.
#include <assert.h>
#include <isa-l/crc.h>
#include <isa-l/igzip_lib.h>
#include <libpsl.h>
#include <lz4.h>
#include <math.h>
#include <sodium.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>
#include <yaml.h>
#include <zstd.h>

static unsigned char text[5 << 20], packed[6 << 20], unpacked[sizeof text];

static void check_deflate(void) {
    static struct isal_zstream deflater;
    isal_deflate_init(&deflater);
    deflater.next_in = text, deflater.avail_in = sizeof text, deflater.end_of_stream = 1;
    deflater.next_out = packed, deflater.avail_out = sizeof packed;
    assert(isal_deflate(&deflater) == COMP_OK);

    static struct inflate_state inflater;
    isal_inflate_init(&inflater);
    inflater.next_in = packed, inflater.avail_in = deflater.total_out;
    inflater.next_out = unpacked, inflater.avail_out = sizeof unpacked;
    assert(isal_inflate(&inflater) == ISAL_DECOMP_OK && memcmp(text, unpacked, sizeof text) == 0);
    printf("crc %08x\n", crc32_gzip_refl(0, text, sizeof text));
}

static void check_zstd(int level, int workers) {
    ZSTD_CCtx *context = ZSTD_createCCtx();
    ZSTD_CCtx_setParameter(context, ZSTD_c_compressionLevel, level);
    assert(!ZSTD_isError(ZSTD_CCtx_setParameter(context, ZSTD_c_nbWorkers, workers)));
    size_t size = ZSTD_compress2(context, packed, sizeof packed, text, sizeof text);
    assert(!ZSTD_isError(size));
    printf("zstd %u level %d workers %d: %08x\n", ZSTD_versionNumber(), level, workers, crc32_gzip_refl(0, packed, size));
    ZSTD_freeCCtx(context);
}

static int print_row(void *unused, int count, char **values, char **names) { return printf("sqlite %s\n", values[0]) < 0; }

int main(int count, char **arguments) {
    unsigned state = 1;
    for (size_t index = 0; index < sizeof text; index++) text[index] = 'a' + ((state = state * 1103515245 + 12345) >> 29);
    check_deflate();
    for (int level = 1; level <= 7; level += 3) check_zstd(level, 0), check_zstd(level, 1);
    printf("lz4 %d\n", LZ4_compress_default((char *)text, (char *)packed, sizeof text, sizeof packed));

    assert(sodium_init() == 0 && crypto_generichash(packed, 32, text, sizeof text, NULL, 0) == 0);
    printf("blake2b %08x\n", crc32_gzip_refl(0, packed, 32));

    sqlite3 *database;
    assert(sqlite3_open(":memory:", &database) == SQLITE_OK);
    assert(sqlite3_exec(database, "SELECT sum(value) FROM json_each('[1, 2]')", print_row, NULL, NULL) == SQLITE_OK);

    printf("psl %s\n", psl_registrable_domain(psl_builtin(), "a.b.co.uk"));
    printf("psl %s\n", psl_registrable_domain(psl_builtin(), "a.b.\u516c\u53f8.cn"));
    printf("yaml %s\n", yaml_get_version_string());
    printf("hypot %g %g\n", hypot(3 * count, 4), hypotf(5 * count, 12));
}
