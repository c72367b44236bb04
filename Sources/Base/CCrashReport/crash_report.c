#define _GNU_SOURCE
#include "crash_report.h"

#include <execinfo.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/uio.h>
#include <unistd.h>
#include <unwind.h>

// The handler runs in a damaged process, so it neither allocates memory nor uses stdio.

enum { MAX_FRAMES = 64, TIMEOUT_SECONDS = 10 };

// The numbers are those of DWARF.
#if defined(__aarch64__)
enum { FRAME_POINTER_REGISTER = 29 };
#else
enum { FRAME_POINTER_REGISTER = 6 };
#endif

// Swift sets this bit in the saved frame pointer of an async function.
static const uintptr_t ASYNC_FRAME_FLAG = (uintptr_t)1 << 60;

static struct {
    const int number;
    const char *const name;
    struct sigaction previous;
} signals[] = {
    {.number = SIGSEGV, .name = "SIGSEGV"}, {.number = SIGBUS, .name = "SIGBUS"},   {.number = SIGILL, .name = "SIGILL"},
    {.number = SIGTRAP, .name = "SIGTRAP"}, {.number = SIGABRT, .name = "SIGABRT"}, {.number = SIGFPE, .name = "SIGFPE"},
    {.number = SIGSYS, .name = "SIGSYS"},
};
enum { SIGNAL_COUNT = sizeof signals / sizeof *signals };

static const char *program_version;
static const char *report_file;
static atomic_flag is_reporting = ATOMIC_FLAG_INIT;

typedef struct {
    char bytes[256];
    size_t count;
} Line;

static void append(Line *line, const char *text) {
    while (*text && line->count < sizeof line->bytes) line->bytes[line->count++] = *text++;
}

static void append_hex(Line *line, uintptr_t value) {
    char digits[2 * sizeof value + 1] = {0};
    char *first = digits + sizeof digits - 1;
    do *--first = "0123456789abcdef"[value % 16];
    while (value /= 16);
    append(line, "0x");
    append(line, first);
}

static Line headline(const char *signal_name, const siginfo_t *info) {
    char thread[16] = {0};
    prctl(PR_GET_NAME, thread);
    Line line = {0};
    append(&line, "edgenode ");
    append(&line, program_version);
    append(&line, " crashed: ");
    append(&line, signal_name);
    // Only a signal from the kernel has an address.
    if (info->si_code > 0) {
        append(&line, " at address ");
        append_hex(&line, (uintptr_t)info->si_addr);
    }
    append(&line, " in thread ");
    append(&line, thread);
    append(&line, "\n");
    return line;
}

typedef struct {
    void *addresses[MAX_FRAMES];
    int count;
    /// The frame pointer of the last frame.
    uintptr_t frame_pointer;
} Backtrace;

static _Unwind_Reason_Code add_frame(struct _Unwind_Context *frame, void *argument) {
    Backtrace *trace = argument;
    int is_interrupted;
    uintptr_t address = _Unwind_GetIPInfo(frame, &is_interrupted);
    // The frames before the interrupted one are those of this handler.
    if (trace->count == 0 && !is_interrupted) return _URC_NO_REASON;
    if (address == 0 || trace->count == MAX_FRAMES) {
        trace->frame_pointer = 0;
        return _URC_END_OF_STACK;
    }
    trace->addresses[trace->count++] = (void *)address;
    trace->frame_pointer = _Unwind_GetGR(frame, FRAME_POINTER_REGISTER);
    return _URC_NO_REASON;
}

/// The C library has unwind tables but no frame pointers, and some Swift functions have only frame pointers.
static void unwind(Backtrace *trace) {
    _Unwind_Backtrace(add_frame, trace);
    for (uintptr_t next = trace->frame_pointer; next && trace->count < MAX_FRAMES;) {
        struct {
            uintptr_t caller;
            void *return_address;
        } record;
        // Unlike a load, this call fails harmlessly for an invalid address.
        struct iovec to = {&record, sizeof record}, from = {(void *)next, sizeof record};
        if (process_vm_readv(gettid(), &to, 1, &from, 1, 0) != sizeof record || !record.return_address) return;
        trace->addresses[trace->count++] = record.return_address;
        uintptr_t caller = record.caller & ~ASYNC_FRAME_FLAG;
        next = caller > next ? caller : 0;
    }
}

static void report(const char *signal_name, const siginfo_t *info) {
    // The file is first, because standard error may be a full pipe.
    const int outputs[] = {report_file ? open(report_file, O_WRONLY | O_APPEND | O_CLOEXEC) : -1, STDERR_FILENO};
    // Unwinding a corrupt stack can fail, so it starts after the headline is written.
    Line line = headline(signal_name, info);
    for (int index = 0; index < 2; index++) (void)!write(outputs[index], line.bytes, line.count);
    Backtrace trace = {0};
    unwind(&trace);
    for (int index = 0; index < 2; index++) backtrace_symbols_fd(trace.addresses, trace.count, outputs[index]);
}

static void handle(int number, siginfo_t *info, void *context) {
    (void)context;
    // The first thread that crashes ends the process.
    while (atomic_flag_test_and_set(&is_reporting)) pause();
    // SIGALRM ends the process if the report blocks, for example on a lock of the dynamic linker.
    alarm(TIMEOUT_SECONDS);
    for (int index = 0; index < SIGNAL_COUNT; index++) {
        if (signals[index].number != number) continue;
        report(signals[index].name, info);
        sigaction(number, &signals[index].previous, NULL);
    }
    // Swift's own backtracer, which may be the previous handler, needs more time.
    alarm(0);
    // The signal is delivered when this handler has returned, so a core dump shows the crash itself.
    raise(number);
}

void crash_report_install(const char *version) {
    program_version = version;
    const char *file = secure_getenv("CRASH_REPORT_FILE");
    report_file = file ? strdup(file) : NULL;

    struct sigaction action = {.sa_sigaction = handle, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    sigemptyset(&action.sa_mask);
    // A closed standard error must not replace the signal of the crash.
    sigaddset(&action.sa_mask, SIGPIPE);
    for (int index = 0; index < SIGNAL_COUNT; index++) sigaddset(&action.sa_mask, signals[index].number);
    for (int index = 0; index < SIGNAL_COUNT; index++) sigaction(signals[index].number, &action, &signals[index].previous);
}
