#pragma once

#include <errno.h>
#include <stdint.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

// Calls of the kernel that Debian 12's C library has no function for, or that Swift does not see.

/// How many pages of a file's range are in memory: cachestat(2), Linux 6.5. -1 where it cannot be told so.
static inline int64_t linux_cached_pages(int descriptor, uint64_t offset, uint64_t length) {
    // The same number on every architecture.
    enum { cachestat = 451 };
    struct { uint64_t offset, length; } range = {offset, length};
    struct { uint64_t cached, dirty, writeback, evicted, recently_evicted; } found;
    return syscall(cachestat, descriptor, &range, &found, 0) == 0 ? (int64_t)found.cached : -1;
}

/// Whether the byte at `offset` can be read without waiting: preadv2(2) with RWF_NOWAIT. 1 = yes, 0 = no, -1 = the file
/// system does not say.
static inline int linux_reads_now(int descriptor, int64_t offset) {
    enum { nowait = 8 };
    char byte;
    struct iovec part = {&byte, 1};
    ssize_t count = preadv2(descriptor, &part, 1, offset, nowait);
    if (count == 1) return 1;
    return count < 0 && errno != EAGAIN ? -1 : 0;
}

/// Reads what is in memory of a file's range: preadv2(2) with RWF_NOWAIT. -1 = a disk would have to be waited for, -2 = the
/// file system does not say.
static inline int64_t linux_read_now(int descriptor, void *target, int64_t count, int64_t offset) {
    enum { nowait = 8 };
    struct iovec part = {target, (size_t)count};
    ssize_t got;
    do got = preadv2(descriptor, &part, 1, offset, nowait);
    while (got < 0 && errno == EINTR);
    return got >= 0 ? got : errno == EOPNOTSUPP || errno == ENOSYS || errno == EINVAL ? -2 : -1;
}

/// The error with which the disk refused bytes that the system had taken for it, told once to each open file; 0 = none so far.
/// Waits for nothing: sync_file_range(2) waits for a range in which there are no bytes, then reports of the whole file.
static inline int linux_lost_writes(int descriptor) {
    enum { wait_before = 1 };
    const int64_t beyond = (int64_t)1 << 60, one = 1;
    return syscall(SYS_sync_file_range, descriptor, beyond, one, wait_before) == 0 ? 0 : errno;
}

/// Sets disk space aside for a range of a file, whose size stays as it is: fallocate(2). File systems without it do nothing.
static inline void linux_set_aside(int descriptor, int64_t offset, int64_t length) {
    enum { keep_size = 1 };
    (void)syscall(SYS_fallocate, descriptor, keep_size, offset, length);
}

/// The descriptor of a file without a name whose bytes are in memory, closed on exec: memfd_create(2). -1 when there is none.
static inline int linux_memory_file(const char *name) {
    enum { close_on_exec = 1 };
    return (int)syscall(SYS_memfd_create, name, close_on_exec);
}

/// A connection that waits at a listener: accept4(2). It does not block and is closed on exec; -1 with `errno` when there is none.
static inline int linux_accept(int listener, void *address, uint32_t size) {
    enum { nonblock = 04000, close_on_exec = 02000000 };
    return (int)syscall(SYS_accept4, listener, address, &size, nonblock | close_on_exec);
}

/// Has `poll` tell when there is something to read, a connection to accept or an end: epoll_ctl(2). With `is_shared` one of
/// several that watch the same descriptor is told, not all.
static inline int linux_watch(int poll, int descriptor, int is_shared) {
    struct epoll_event event = {is_shared ? EPOLLIN | EPOLLEXCLUSIVE : EPOLLIN | EPOLLRDHUP, {.fd = descriptor}};
    return epoll_ctl(poll, EPOLL_CTL_ADD, descriptor, &event);
}

/// Has `poll` forget a descriptor.
static inline int linux_unwatch(int poll, int descriptor) {
    struct epoll_event none = {0};
    return epoll_ctl(poll, EPOLL_CTL_DEL, descriptor, &none);
}
