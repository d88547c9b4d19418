/* Preloaded into a daemon under callgrind, so that what the daemon does depends on neither the machine nor its load.
 *
 * The daemon sees one core, a disk that flushes at once, and a monotonic clock that only the driver moves (probe.rs).
 * WARIFU_PROBE_PAGE names a file with a `struct page`, and WARIFU_PROBE_PIPE a FIFO with the driver's commands. */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <elf.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <poll.h>
#include <sched.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
#include <valgrind/callgrind.h>

#define GET_AUXV 0x41555856 /* PR_GET_AUXV, since Linux 6.4 */
#define MILLISECOND 1000000L
#define SECOND 1000000000L
/* A thread that reads the same time so often is spinning until it changes, as the rate limiter does at the start. */
#define SPINS 100000

static struct page {
    _Atomic int64_t nanos;
    _Atomic uint64_t flushes;
    _Atomic int64_t due; /* the daemon's next timer */
} *page;
static int commands;
/* What this daemon's clock has jumped to end a spin. */
static _Atomic int64_t ahead;
static int (*real_clock_gettime)(clockid_t, struct timespec *);
static long (*real_syscall)(long, ...);

/* Valgrind unmaps the vDSO, but rustix learns its address from the kernel. Zeros there tell it that there is none. */
static void blank_vdso(void) {
    unsigned long pairs[64][2] = {0};
    if (!RUNNING_ON_VALGRIND || prctl(GET_AUXV, pairs, sizeof pairs, 0L, 0L) < 0) return;
    for (int i = 0; i < 64; i++)
        if (pairs[i][0] == AT_SYSINFO_EHDR) mmap((void *)pairs[i][1], 1, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
}

__attribute__((constructor)) static void start(void) {
    real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    real_syscall = dlsym(RTLD_NEXT, "syscall");
    int file = open(getenv("WARIFU_PROBE_PAGE"), O_RDWR | O_CLOEXEC);
    page = mmap(NULL, sizeof *page, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    commands = open(getenv("WARIFU_PROBE_PIPE"), O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (page == MAP_FAILED || commands < 0) abort();
    blank_vdso();
}

static int64_t nanos_of(const struct timespec *time) { return time->tv_sec * SECOND + time->tv_nsec; }
static struct timespec time_of(int64_t nanos) { return (struct timespec){nanos / SECOND, nanos % SECOND}; }

int clock_gettime(clockid_t clock, struct timespec *time) {
    if (clock != CLOCK_MONOTONIC) return real_clock_gettime(clock, time);
    static __thread int64_t last, reads;
    reads = last == page->nanos ? reads + 1 : 1;
    last = page->nanos;
    if (reads % SPINS == 0) ahead += SECOND;
    *time = time_of(last + ahead);
    return 0;
}

/* Any other byte says that the clock has moved. */
static void obey(void) {
    char command;
    if (read(commands, &command, 1) != 1) return;
    if (command == 'i') CALLGRIND_START_INSTRUMENTATION;
    if (command == 'd') CALLGRIND_DUMP_STATS;
}

/* Tokio waits here for all its timers. */
int epoll_wait(int epoll, struct epoll_event *events, int most, int millis) {
    int64_t end = millis < 0 ? INT64_MAX : page->nanos + millis * MILLISECOND;
    page->due = end;
    struct pollfd both[] = {{epoll, POLLIN, 0}, {commands, POLLIN, 0}};
    while (!both[0].revents && page->nanos < end) {
        if (poll(both, 2, -1) < 0) return -1;
        if (both[1].revents) obey();
    }
    return epoll_pwait(epoll, events, most, 0, NULL);
}

/* Rust's threads wait until an instant, which the kernel would take for one of its own clock. The driver's clock is
 * never the faster one, so waiting for the rest again and again does not miss the instant. */
long syscall(long number, ...) {
    long with[6];
    va_list arguments;
    va_start(arguments, number);
    for (int i = 0; i < 6; i++) with[i] = va_arg(arguments, long);
    va_end(arguments);
    if (number != SYS_futex || (int)with[1] != FUTEX_WAIT_BITSET_PRIVATE || !with[3])
        return real_syscall(number, with[0], with[1], with[2], with[3], with[4], with[5]);
    for (int64_t left; (left = nanos_of((struct timespec *)with[3]) - page->nanos - ahead) > 0;) {
        struct timespec rest = time_of(left + 5 * MILLISECOND);
        long outcome = real_syscall(SYS_futex, with[0], FUTEX_WAIT_PRIVATE, with[2], &rest);
        if (outcome == 0 || errno != ETIMEDOUT) return outcome;
    }
    errno = ETIMEDOUT;
    return -1;
}

int sched_getaffinity(pid_t process, size_t bytes, cpu_set_t *cores) {
    CPU_ZERO_S(bytes, cores);
    CPU_SET_S(0, bytes, cores);
    return 0;
}

/* A store flushes once more when its file doubles. That is not counted: it is rare, and meets a series by chance. */
static __thread int grown = -1;

int ftruncate64(int file, off64_t bytes) {
    struct stat before;
    if (fstat(file, &before) == 0 && bytes > before.st_size) grown = file;
    return real_syscall(SYS_ftruncate, file, bytes);
}

int fsync(int file) {
    if (file != grown) page->flushes++;
    grown = -1;
    return 0;
}

int fdatasync(int file) { return fsync(file); }
