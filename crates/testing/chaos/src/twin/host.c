/* Runs a server on a host with faults. Uses seccomp, because LD_PRELOAD does not reach the system calls of Go.
 *
 *   host STALL_FILE USER_ID links|no-links PROGRAM ARGUMENT ...
 *
 * A sync hangs while STALL_FILE exists. It then succeeds without reaching the disk, so that runs do not delay each other.
 */
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#define ON(call, action) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 1), BPF_STMT(BPF_RET | BPF_K, action)

static void answer_syncs(int listener, const char *stall_file) {
    for (;;) {
        struct seccomp_notif call = {0};
        if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) {
            /* A signal has interrupted the call, which the server will repeat. */
            if (errno == ENOENT || errno == EINTR) continue;
            err(1, "cannot receive a sync");
        }
        while (access(stall_file, F_OK) == 0) usleep(20000);
        struct seccomp_notif_resp response = {.id = call.id};
        ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
    }
}

int main(int count, char **arguments) {
    if (count < 5) errx(2, "too few arguments");
    unsigned link_action = strcmp(arguments[3], "links") == 0 ? SECCOMP_RET_ALLOW : SECCOMP_RET_ERRNO | EPERM;
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        ON(SYS_fsync, SECCOMP_RET_USER_NOTIF),
        ON(SYS_fdatasync, SECCOMP_RET_USER_NOTIF),
        ON(SYS_linkat, link_action),
        ON(SYS_symlinkat, link_action),
#ifdef SYS_link
        ON(SYS_link, link_action),
        ON(SYS_symlink, link_action),
#endif
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    int listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &filter);
    if (listener < 0) err(1, "cannot install the filter");

    /* Opened first, because the build directory may be closed to the user. */
    int program = open(arguments[4], O_RDONLY), user = atoi(arguments[2]);
    if (user && (setgroups(0, NULL) || setgid(user) || setuid(user))) err(1, "cannot change the user");
    pid_t server = getpid(), child = fork();
    if (child < 0) err(1, "cannot fork");
    if (child == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (getppid() == server) answer_syncs(listener, arguments[1]);
        return 0;
    }
    /* nohup would otherwise change the outcome. */
    signal(SIGHUP, SIG_DFL);
    fexecve(program, arguments + 4, environ);
    err(1, "cannot run %s", arguments[4]);
}
