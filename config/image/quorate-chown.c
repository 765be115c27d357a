// Gives the files of root in one of the image's two data volumes to the image's user. Installed with the set-user-ID bit.
//
// The image of release 2679cb8 ran as root, so its volumes belong to root. This image cannot start as root and change
// its user afterwards: that fails with Kubernetes' runAsNonRoot, and without capabilities. A script cannot have the bit.
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int fail(const char *reason) {
    fprintf(stderr, "quorate-chown: %s\n", reason);
    return 1;
}

int main(int argc, char **argv) {
    if (argc != 2 || (strcmp(argv[1], "/var/lib/quorate") != 0 && strcmp(argv[1], "/var/lib/etcd") != 0))
        return fail("the argument must be /var/lib/quorate or /var/lib/etcd");
    if (getuid() != 10001)
        return fail("only user 10001 can take over a volume");
    if (geteuid() != 0)
        return fail("the container does not allow new privileges");
    // On the image's own file system, the directory could contain hard links to the files of the system.
    struct stat volume, parent;
    if (lstat(argv[1], &volume) != 0 || stat("/var/lib", &parent) != 0 || !S_ISDIR(volume.st_mode) ||
        volume.st_dev == parent.st_dev)
        return fail("the directory is not a volume");
    // Follows no symbolic links, and changes a directory after its content. An interrupted run is therefore repeated.
    char *arguments[] = {"chown", "-R", "-P", "--from=0", "10001:10001", argv[1], NULL};
    char *environment[] = {NULL};
    execve("/bin/chown", arguments, environment);
    return fail("cannot run /bin/chown");
}
