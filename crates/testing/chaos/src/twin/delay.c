/* Delays the packets from this network namespace to a subnet, until it is killed. Many kernels lack netem.
 *
 *   delay MILLISECONDS SUBNET
 *
 * A route leads the packets into a tun device, and a raw socket sends them on. The route ends with this process.
 */
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

#define CAPACITY 16384

static struct packet {
    long due, length;
    char bytes[1500];
} queue[CAPACITY];

static long now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * 1000 + time.tv_nsec / 1000000;
}

int main(int count, char **arguments) {
    if (count != 3) errx(2, "expected a delay and a subnet");
    struct ifreq request = {.ifr_name = "delay", .ifr_flags = IFF_TUN | IFF_NO_PI};
    int in = open("/dev/net/tun", O_RDWR), out = socket(AF_INET, SOCK_RAW, IPPROTO_RAW);
    if (ioctl(in, TUNSETIFF, &request) || setsockopt(out, SOL_SOCKET, SO_BINDTODEVICE, "eth0", 5)) err(1, "no device");
    char command[256];
    snprintf(command, sizeof command,
             "echo 2 >/proc/sys/net/ipv4/conf/eth0/rp_filter && ip link set delay up && ip route add %s dev delay", arguments[2]);
    if (system(command)) errx(1, "no route");
    for (long first = 0, end = 0;;) {
        struct packet *oldest = &queue[first % CAPACITY], *next = &queue[end % CAPACITY];
        long wait = first == end ? 1000 : oldest->due - now();
        struct pollfd source = {in, POLLIN, 0};
        if (wait <= 0) {
            struct sockaddr_in to = {.sin_family = AF_INET};
            memcpy(&to.sin_addr, oldest->bytes + 16, 4);
            sendto(out, oldest->bytes, oldest->length, 0, (struct sockaddr *)&to, sizeof to);
            first++;
        } else if (poll(&source, end - first < CAPACITY, wait) > 0) {
            next->length = read(in, next->bytes, sizeof next->bytes);
            next->due = now() + atol(arguments[1]);
            end += next->length >= 20 && next->bytes[0] >> 4 == 4;
        }
    }
}
