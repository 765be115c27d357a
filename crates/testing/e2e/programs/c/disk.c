/* Makes the disk of a process slow or unreadable while it runs, or kills the process before a certain sync. The process
 * is started with LD_PRELOAD.
 *
 *   DISK_FILE   a `struct faults` in native byte order; can change at any time
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

static volatile struct faults {
    /* Duration of a sync in milliseconds: of the log, and of other files. */
    uint64_t sync_millis[2];
    /* Reads of one byte of the file with this device and inode fail with the error number, unless that is 0. */
    uint64_t device, inode, offset, error;
    /* A sync is described as "PATH by THREAD". From the first that contains `first` on, those that contain `counted`
     * reduce `syncs_left`. The one that reaches 0 is copied to `fatal`, and kills the process instead. */
    int64_t syncs_left, is_counting;
    char first[32], counted[32], fatal[256];
} *faults;

__attribute__((constructor)) static void map_faults(void) {
    const char *path = getenv("DISK_FILE");
    int file = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
    if (file < 0) return;
    void *mapped = mmap(NULL, sizeof *faults, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    close(file);
    if (mapped != MAP_FAILED) faults = mapped;
}

static void count_sync(const char *path) {
    if (faults->syncs_left <= 0) return;
    char thread[16] = {0}, sync[PATH_MAX + 32];
    prctl(PR_GET_NAME, thread);
    snprintf(sync, sizeof sync, "%s by %s", path, thread);
    if (strstr(sync, (const char *)faults->first)) faults->is_counting = 1;
    if (!faults->is_counting || !strstr(sync, (const char *)faults->counted)) return;
    if (__atomic_sub_fetch(&faults->syncs_left, 1, __ATOMIC_SEQ_CST) != 0) return;
    snprintf((char *)faults->fatal, sizeof faults->fatal, "%s", sync);
    kill(getpid(), SIGKILL);
}

/* Waits in short steps, so that a hanging sync returns as soon as the fault ends. */
static int delay(int fd) {
    char link[64], path[PATH_MAX] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (!faults || readlink(link, path, sizeof path - 1) <= 0) return 0;
    count_sync(path);
    volatile const uint64_t *millis = &faults->sync_millis[strstr(path, "/member/wal") ? 0 : 1];
    for (uint64_t waited = 0, step; waited < *millis; waited += step) {
        step = *millis < 10 ? *millis : 10;
        usleep(step * 1000);
    }
    return 0;
}

/* `at` is negative for the current position. */
static int is_unreadable(int fd, size_t bytes, off64_t at) {
    struct stat file;
    int error = faults ? (int)faults->error : 0;
    if (!error || fstat(fd, &file) != 0 || file.st_dev != faults->device || file.st_ino != faults->inode) return 0;
    if (at < 0) at = lseek64(fd, 0, SEEK_CUR);
    if (faults->offset < at || faults->offset >= at + bytes) return 0;
    errno = error;
    return 1;
}

#define WRAP(result, name, fails, declared, given)                                                                     \
    result name declared {                                                                                             \
        static result(*next) declared;                                                                                 \
        if (!next) next = (result(*) declared)dlsym(RTLD_NEXT, #name);                                                 \
        return fails ? -1 : next given;                                                                                \
    }
WRAP(int, fsync, delay(fd), (int fd), (fd))
WRAP(int, fdatasync, delay(fd), (int fd), (fd))
WRAP(ssize_t, read, is_unreadable(fd, bytes, -1), (int fd, void *data, size_t bytes), (fd, data, bytes))
WRAP(ssize_t, pread, is_unreadable(fd, bytes, at), (int fd, void *data, size_t bytes, off_t at), (fd, data, bytes, at))
WRAP(ssize_t, pread64, is_unreadable(fd, bytes, at), (int fd, void *data, size_t bytes, off64_t at),
     (fd, data, bytes, at))
