/* A machine whose disk stalls and whose wall clock jumps while a process runs: an LD_PRELOAD library.
 *
 * The driver (machine.rs) writes `struct control` into the file WARIFU_MACHINE, which this side maps. Without a fault,
 * a call costs one look at that memory. */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#define FOR_EVER UINT64_MAX
#define STEP_MILLIS 20

struct control {
    _Atomic int64_t clock_offset_millis;
    _Atomic uint64_t stall_millis; /* 0 for a sound disk */
    _Atomic uint64_t stalled_calls;
    char prefix[PATH_MAX]; /* only files whose path begins with this stall */
};

static struct control sound, *control = &sound;

__attribute__((constructor)) static void map_control(void) {
    const char *path = getenv("WARIFU_MACHINE");
    if (!path) return;
    int fd = open(path, O_RDWR | O_CLOEXEC);
    void *mapped = fd < 0 ? MAP_FAILED : mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (mapped == MAP_FAILED) {
        perror(path);
        abort();
    }
    close(fd);
    control = mapped;
}

static int is_on_stalled_disk(int fd) {
    char link[32], path[PATH_MAX] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof path - 1) < 0) return 0;
    return strncmp(path, control->prefix, strlen(control->prefix)) == 0;
}

/* Waits in steps, so that the call goes on as soon as the driver ends the stall. */
static void wait_for_disk(int fd) {
    int error = errno;
    if (control->stall_millis && is_on_stalled_disk(fd)) {
        control->stalled_calls++;
        for (uint64_t waited = 0; waited < control->stall_millis; waited += STEP_MILLIS) usleep(STEP_MILLIS * 1000);
    }
    errno = error;
}

/* Declares `next`, the function of this name in the next library. */
#define NEXT(name) \
    static __typeof__(&name) next; \
    if (!next) next = dlsym(RTLD_NEXT, #name)

int fsync(int fd) {
    NEXT(fsync);
    wait_for_disk(fd);
    return next(fd);
}

int fdatasync(int fd) {
    NEXT(fdatasync);
    wait_for_disk(fd);
    return next(fd);
}

/* The page cache hides a slow disk from a write, but not one that hangs. */
ssize_t pwrite64(int fd, const void *bytes, size_t length, off64_t offset) {
    NEXT(pwrite64);
    if (control->stall_millis == FOR_EVER) wait_for_disk(fd);
    return next(fd, bytes, length, offset);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    NEXT(clock_gettime);
    int outcome = next(clock, time);
    if (outcome == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
        int64_t millis = time->tv_sec * 1000LL + time->tv_nsec / 1000000 + control->clock_offset_millis;
        *time = (struct timespec){millis / 1000, millis % 1000 * 1000000 + time->tv_nsec % 1000000};
    }
    return outcome;
}
