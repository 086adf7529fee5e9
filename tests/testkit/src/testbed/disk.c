/*
 * Preloaded into a node to inject disk faults. A fault is active while a file with its name exists
 * in the directory TESTBED_DISK_FAULTS.
 *
 * A successful sync does nothing. These tests kill processes but never cut the power, so the page
 * cache is durable enough, and their timing does not depend on the host's disk.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

/* No node outlives a test process that is killed. */
[[gnu::constructor]] static void exit_with_parent(void) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
}

static bool is_active(const char *fault) {
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", getenv("TESTBED_DISK_FAULTS"), fault);
    return access(path, F_OK) == 0;
}

int fsync([[maybe_unused]] int file) {
    while (is_active("Hung")) usleep(20 * 1000);
    if (is_active("Slow")) usleep(200 * 1000);
    if (is_active("SyncError")) {
        errno = EIO;
        return -1;
    }
    return 0;
}

int fdatasync(int file) { return fsync(file); }

ssize_t pwrite64(int file, const void *bytes, size_t count, off64_t offset) {
    if (is_active("NoSpace")) {
        errno = ENOSPC;
        return -1;
    }
    return syscall(SYS_pwrite64, file, bytes, count, offset);
}
