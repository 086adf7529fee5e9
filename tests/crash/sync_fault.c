/*
 * Loaded before the C library (LD_PRELOAD): while the file named by NACRE_SYNC_FAULT exists, every
 * fsync fails as on a disk that has lost a page, and is not carried out. While the file named by
 * NACRE_SYNC_DELAY exists, every fsync first waits for the milliseconds that it contains.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool fails(void) {
    const char *fault = getenv("NACRE_SYNC_FAULT");
    return fault && access(fault, F_OK) == 0;
}

static void delay(void) {
    const char *path = getenv("NACRE_SYNC_DELAY");
    FILE *file = path ? fopen(path, "re") : nullptr;
    if (!file) return;

    unsigned milliseconds;
    bool has_value = fscanf(file, "%u", &milliseconds) == 1;
    fclose(file);
    if (has_value) usleep(milliseconds * 1000);
}

static int sync_by(long number, int file) {
    delay();
    if (fails()) {
        errno = EIO;
        return -1;
    }
    return (int)syscall(number, file);
}

int fsync(int file) { return sync_by(SYS_fsync, file); }

int fdatasync(int file) { return sync_by(SYS_fdatasync, file); }
