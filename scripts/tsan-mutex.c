// Tells the thread sanitizer about contended locks of Swift's Mutex. Only their uncontended paths are inlined and instrumented. The
// others are in libswiftSynchronization, so the sanitizer would report a race for the state that a contended Mutex protects.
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

// SwiftPM also links this file into build tools, which have no sanitizer.
__attribute__((weak)) void __tsan_acquire(void *address);
__attribute__((weak)) void __tsan_release(void *address);

static SWIFT void (*library_lock)(uint32_t, SELF);
static SWIFT bool (*library_try_lock)(SELF);
static SWIFT void (*library_unlock)(SELF);

__attribute__((constructor)) static void find_library(void) {
    library_lock = dlsym(RTLD_NEXT, LOCK);
    library_try_lock = dlsym(RTLD_NEXT, TRY_LOCK);
    library_unlock = dlsym(RTLD_NEXT, UNLOCK);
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
