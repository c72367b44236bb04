// Tells the thread sanitizer about synchronization that it cannot see, because it is in Swift's libraries, such as
// contended locks of a Mutex, and continuations that are resumed before their task has suspended. It would report both as races.
// swift-build.sh links this file into the sanitized programs, whose definitions take precedence over the library's.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdbool.h>
#include <stdint.h>

#define LOCK "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF"
#define TRY_LOCK "$s15Synchronization12_MutexHandleV12_tryLockSlowSbyF"
#define UNLOCK "$s15Synchronization12_MutexHandleV11_unlockSlowyyF"
#define SWIFT __attribute__((swiftcall))
// The address of the handle, which is also that of the atomic word of the inlined paths.
#define SELF __attribute__((swift_context)) void *

#define ASYNC __attribute__((swiftasynccall))

SWIFT void *swift_task_getCurrent(void) __attribute__((weak));

// SwiftPM also links this file into build tools, which have no sanitizer.
__attribute__((weak)) void __tsan_acquire(void *address);
__attribute__((weak)) void __tsan_release(void *address);

static SWIFT void (*library_lock)(uint32_t, SELF);
static SWIFT bool (*library_try_lock)(SELF);
static SWIFT void (*library_unlock)(SELF);
static ASYNC void (*library_await)(void *);
static SWIFT void (*library_dealloc)(void *);

__attribute__((constructor)) static void find_library(void) {
    library_lock = dlsym(RTLD_NEXT, LOCK);
    library_try_lock = dlsym(RTLD_NEXT, TRY_LOCK);
    library_unlock = dlsym(RTLD_NEXT, UNLOCK);
    library_await = dlsym(RTLD_NEXT, "swift_continuation_await");
    library_dealloc = dlsym(RTLD_NEXT, "swift_task_dealloc");
}

SWIFT void annotated_lock(uint32_t thread, SELF handle) __asm__(LOCK);
SWIFT bool annotated_try_lock(SELF handle) __asm__(TRY_LOCK);
SWIFT void annotated_unlock(SELF handle) __asm__(UNLOCK);

SWIFT void annotated_lock(uint32_t thread, SELF handle) {
    library_lock(thread, handle);
    if (__tsan_acquire) __tsan_acquire(handle);
}

SWIFT bool annotated_try_lock(SELF handle) {
    bool is_locked = library_try_lock(handle);
    if (is_locked && __tsan_acquire) __tsan_acquire(handle);
    return is_locked;
}

SWIFT void annotated_unlock(SELF handle) {
    if (__tsan_release) __tsan_release(handle);
    library_unlock(handle);
}

// The runtime releases the task when a continuation is resumed, but acquires it only if the task has suspended by then.
static void acquire_task(void) {
    void *task = swift_task_getCurrent ? swift_task_getCurrent() : 0;
    if (task && __tsan_acquire) __tsan_acquire(task);
}

// An unsafe continuation is awaited by inlined code.
ASYNC void swift_continuation_await(void *context) {
    acquire_task();
    return library_await(context);
}

// A checked one is awaited within the library. This is the first call after any asynchronous function has returned.
SWIFT void swift_task_dealloc(void *frame) {
    acquire_task();
    library_dealloc(frame);
}

// SwiftNIO reuses a buffer once its last reader has released it. The sanitizer does not see reference counts.
const char *__tsan_default_suppressions(void) { return "race:modifyIfUniquelyOwned\n"; }
