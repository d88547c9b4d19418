/* A disk that fails, for LD_PRELOAD. Each change below the directory $DISK adds a byte to the file $DISK_CHANGES. A change
 * fails if the file $DISK_PLAN has an `x` at its place. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int fails(const char *path) {
    const char *disk = getenv("DISK");
    if (strncmp(path, disk, strlen(disk))) return 0;
    char planned = 0;
    int changes = open(getenv("DISK_CHANGES"), O_WRONLY | O_APPEND), plan = open(getenv("DISK_PLAN"), O_RDONLY);
    syscall(SYS_write, changes, ".", 1);
    pread(plan, &planned, 1, lseek(changes, 0, SEEK_CUR) - 1);
    close(changes);
    close(plan);
    errno = ENOSPC;
    return planned == 'x';
}

static int fails_at(int file) {
    char link[32], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    return readlink(link, path, sizeof path - 1) > 0 && fails(path);
}

int open64(const char *path, int flags, ...) {
    va_list more;
    va_start(more, flags);
    int mode = flags & O_CREAT ? va_arg(more, int) : 0;
    va_end(more);
    return flags & O_CREAT && access(path, F_OK) && fails(path) ? -1 : open(path, flags, mode);
}

/* A failed write leaves its first half. */
ssize_t write(int file, const void *bytes, size_t count) {
    if (!fails_at(file)) return syscall(SYS_write, file, bytes, count);
    syscall(SYS_write, file, bytes, count / 2);
    return -1;
}

int fsync(int file) { return fails_at(file) ? -1 : 0; }
int fdatasync(int file) { return fsync(file); }
int ftruncate64(int file, off64_t size) { return fails_at(file) ? -1 : ftruncate(file, size); }
int unlink(const char *path) { return fails(path) ? -1 : unlinkat(AT_FDCWD, path, 0); }
