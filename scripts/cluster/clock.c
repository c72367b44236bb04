/* Shifts the wall clock of a process, for LD_PRELOAD; monotonic clocks stay right. The offset in seconds is CLOCK_OFFSET,
   or the 64-bit integer in the file CLOCK_OFFSET_FILE, which may change while the process runs. CLOCK_BASE_OFFSET is
   added to it, and moves a whole test to another date. A deadline on the wall clock is shifted back, because the kernel's
   clock is right. The file BOOT_ID_FILE replaces the kernel's boot ID, so that a restart looks like a reboot. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

static int64_t base_offset, fixed_offset;
static const volatile int64_t *current_offset = &fixed_offset;

__attribute__((constructor)) static void read_environment(void) {
    const char *base = getenv("CLOCK_BASE_OFFSET"), *text = getenv("CLOCK_OFFSET"), *path = getenv("CLOCK_OFFSET_FILE");
    if (base) base_offset = atol(base);
    if (text) fixed_offset = atol(text);
    if (!path) return;
    int file = open(path, O_RDONLY);
    void *mapped = mmap(NULL, sizeof fixed_offset, PROT_READ, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) abort();
    current_offset = mapped;
    close(file);
}

static long offset(void) { return base_offset + *current_offset; }

/* Above this, seconds count from 1970 and not from the machine's start. */
static int is_time_of_day(const struct timespec *time) { return time->tv_sec > 500000000; }

static struct timespec shifted_back(const struct timespec *time) {
    struct timespec result = *time;
    if (is_time_of_day(time)) result.tv_sec -= offset();
    return result;
}

int open(const char *path, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    mode_t mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(rest, mode_t) : 0;
    va_end(rest);
    const char *boot = getenv("BOOT_ID_FILE");
    return openat(AT_FDCWD, boot && strcmp(path, "/proc/sys/kernel/random/boot_id") == 0 ? boot : path, flags, mode);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    static int (*real)(clockid_t, struct timespec *);
    if (!real) *(void **)&real = dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(clock, time);
    if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) time->tv_sec += offset();
    return result;
}

int gettimeofday(struct timeval *restrict time, void *restrict zone) {
    struct timespec now;
    (void)zone;
    clock_gettime(CLOCK_REALTIME, &now);
    *time = (struct timeval){now.tv_sec, now.tv_nsec / 1000};
    return 0;
}

time_t time(time_t *result) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (result) *result = now.tv_sec;
    return now.tv_sec;
}

int pthread_cond_timedwait(
    pthread_cond_t *restrict condition, pthread_mutex_t *restrict mutex, const struct timespec *restrict until
) {
    static int (*real)(pthread_cond_t *, pthread_mutex_t *, const struct timespec *);
    if (!real) *(void **)&real = dlvsym(RTLD_NEXT, "pthread_cond_timedwait", "GLIBC_2.3.2");
    if (!real) *(void **)&real = dlsym(RTLD_NEXT, "pthread_cond_timedwait");
    struct timespec then = shifted_back(until);
    return real(condition, mutex, &then);
}

int sem_timedwait(sem_t *restrict semaphore, const struct timespec *restrict until) {
    static int (*real)(sem_t *, const struct timespec *);
    if (!real) *(void **)&real = dlsym(RTLD_NEXT, "sem_timedwait");
    struct timespec then = shifted_back(until);
    return real(semaphore, &then);
}

int timerfd_settime(int timer, int flags, const struct itimerspec *value, struct itimerspec *before) {
    static int (*real)(int, int, const struct itimerspec *, struct itimerspec *);
    if (!real) *(void **)&real = dlsym(RTLD_NEXT, "timerfd_settime");
    struct itimerspec then = *value;
    if (flags & TFD_TIMER_ABSTIME) then.it_value = shifted_back(&value->it_value);
    return real(timer, flags, &then, before);
}
