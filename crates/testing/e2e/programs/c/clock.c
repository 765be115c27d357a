/* Changes the wall clock of a process that is started with LD_PRELOAD.
 *
 *   CLOCK_FILE   offset in seconds, as a signed 64-bit integer in native byte order; can change at any time
 *
 * CLOCK_MONOTONIC and other clocks are not changed.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static volatile const int64_t *seconds;

__attribute__((constructor)) static void map_offset(void) {
    const char *path = getenv("CLOCK_FILE");
    int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (file < 0)
        return;
    void *mapped = mmap(NULL, sizeof *seconds, PROT_READ, MAP_SHARED, file, 0);
    close(file);
    if (mapped != MAP_FAILED)
        seconds = mapped;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    int result = (int)syscall(SYS_clock_gettime, clock, now);
    if (result == 0 && seconds && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE))
        now->tv_sec += *seconds;
    return result;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone) {
    (void)zone;
    struct timespec exact;
    int result = clock_gettime(CLOCK_REALTIME, &exact);
    now->tv_sec = exact.tv_sec;
    now->tv_usec = exact.tv_nsec / 1000;
    return result;
}

time_t time(time_t *out) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (out)
        *out = now.tv_sec;
    return now.tv_sec;
}

/* As in the kernel, a wait ends when the wall clock shows the deadline, also if that clock is set meanwhile. The server has
 * no condition variables with another clock. */
int pthread_cond_timedwait(pthread_cond_t *restrict cond, pthread_mutex_t *restrict mutex,
                           const struct timespec *restrict deadline) {
    const int64_t second = 1000000000, step = second / 10;
    for (;;) {
        struct timespec now;
        clock_gettime(CLOCK_REALTIME, &now);
        int64_t left = deadline->tv_sec - now.tv_sec;
        left = left > 1 ? step : left < 0 ? 0 : left * second + deadline->tv_nsec - now.tv_nsec;
        if (left <= 0)
            return ETIMEDOUT;
        clock_gettime(CLOCK_MONOTONIC, &now);
        int64_t end = now.tv_nsec + (left < step ? left : step);
        now.tv_sec += end / second;
        now.tv_nsec = end % second;
        int result = pthread_cond_clockwait(cond, mutex, CLOCK_MONOTONIC, &now);
        if (result != ETIMEDOUT)
            return result;
    }
}
