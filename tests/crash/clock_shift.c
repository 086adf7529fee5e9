/*
 * Loaded before the C library (LD_PRELOAD): shifts the wall clock by as many seconds as the file
 * named by NACRE_CLOCK_SHIFT says. Monotonic clocks are unchanged.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static long shift(void) {
    const char *path = getenv("NACRE_CLOCK_SHIFT");
    char text[32] = {};
    int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (file < 0) {
        return 0;
    }
    ssize_t length = read(file, text, sizeof text - 1);
    close(file);
    return length > 0 ? atol(text) : 0;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int done = (int)syscall(SYS_clock_gettime, clock, time);
    if (done == 0 && clock == CLOCK_REALTIME) {
        time->tv_sec += shift();
    }
    return done;
}
