/* Shifts the wall clock of a process, for LD_PRELOAD; monotonic clocks stay right. The offset in seconds is CLOCK_OFFSET,
   or the 64-bit integer in the file CLOCK_OFFSET_FILE, which may change while the process runs. CLOCK_BASE_OFFSET is
   added to it, and moves a whole test to another date, including the times of the files that it writes. A deadline on the
   wall clock is shifted back, because the kernel's clock is right. The file BOOT_ID_FILE replaces the kernel's boot ID, so
   that a restart looks like a reboot. */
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
#include <sys/stat.h>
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

/* Only file times within a day of the kernel's clock move. Older ones must stay: Python compares those of its library
   with its compiled files, and a node marks its spare files with the time 0. */
static int is_recent(time_t seconds) { return labs(seconds - (time(NULL) - offset())) < 86400; }

static void shift_file_time(time_t *seconds) {
    if (is_recent(*seconds)) *seconds += base_offset;
}

#define SHIFT_STATUS(name, parameters, arguments)                \
    int name parameters {                                        \
        static int(*real) parameters;                            \
        if (!real) *(void **)&real = dlsym(RTLD_NEXT, #name);    \
        int result = real arguments;                             \
        if (result != 0 || base_offset == 0) return result;      \
        shift_file_time(&status->st_atim.tv_sec);                \
        shift_file_time(&status->st_mtim.tv_sec);                \
        shift_file_time(&status->st_ctim.tv_sec);                \
        return 0;                                                \
    }

SHIFT_STATUS(stat, (const char *path, struct stat *status), (path, status))
SHIFT_STATUS(stat64, (const char *path, struct stat64 *status), (path, status))
SHIFT_STATUS(lstat, (const char *path, struct stat *status), (path, status))
SHIFT_STATUS(lstat64, (const char *path, struct stat64 *status), (path, status))
SHIFT_STATUS(fstat, (int file, struct stat *status), (file, status))
SHIFT_STATUS(fstat64, (int file, struct stat64 *status), (file, status))
SHIFT_STATUS(fstatat, (int folder, const char *path, struct stat *status, int flags), (folder, path, status, flags))
SHIFT_STATUS(fstatat64, (int folder, const char *path, struct stat64 *status, int flags), (folder, path, status, flags))

/* Returns the access and modification times as the kernel must store them. NULL stands for the present. */
static const struct timespec *stored_times(const struct timespec *times, struct timespec result[2]) {
    if (!times) return NULL;
    for (int index = 0; index < 2; index++) {
        result[index] = times[index];
        if (is_recent(times[index].tv_sec - base_offset)) result[index].tv_sec -= base_offset;
    }
    return result;
}

int utimensat(int folder, const char *path, const struct timespec times[2], int flags) {
    static int (*real)(int, const char *, const struct timespec *, int);
    if (!real) *(void **)&real = dlsym(RTLD_NEXT, "utimensat");
    struct timespec stored[2];
    return real(folder, path, stored_times(times, stored), flags);
}

int futimens(int file, const struct timespec times[2]) {
    static int (*real)(int, const struct timespec *);
    if (!real) *(void **)&real = dlsym(RTLD_NEXT, "futimens");
    struct timespec stored[2];
    return real(file, stored_times(times, stored));
}
