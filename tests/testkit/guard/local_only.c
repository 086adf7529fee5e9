/*
 * local_only COMMAND...: runs a server that can address only this machine. See ../README.md.
 *
 * A seccomp filter passes each `connect`, and each `sendto` with an address, to a child process,
 * which lets the call continue or fail. The command keeps this process' ID. A preloaded library
 * would not do: the server makes these system calls without libc.
 *
 * This prevents mistakes in tests. It is not a sandbox for a hostile program.
 */
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <ifaddrs.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <netinet/in.h>
#include <signal.h>
#include <stddef.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define EXIT_SETUP 125

/* The position of the address among a call's arguments. Its length follows. */
#define CONNECT_ADDRESS 1
#define SENDTO_ADDRESS 4

#define LOAD(field, offset) \
    BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field) + (offset))
#define SKIP(value, if_equal, otherwise) \
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, value, if_equal, otherwise)

union address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

/* Returns the descriptor on which the calls arrive. */
static int install_filter(void) {
    struct sock_filter filter[] = {
        LOAD(nr, 0),
        SKIP(SYS_connect, 5, 0),
        SKIP(SYS_sendto, 0, 5),
        LOAD(args[SENDTO_ADDRESS], 0),
        SKIP(0, 0, 2),
        LOAD(args[SENDTO_ADDRESS], 4),
        SKIP(0, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {.len = sizeof filter / sizeof *filter, .filter = filter};
    /* Without the second flag, older kernels enable mitigations that slow down a benchmark. */
    int flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_SPEC_ALLOW;

    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0) return -1;
    return syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program);
}

static bool is_ip(const union address *address) {
    return address && (address->any.sa_family == AF_INET || address->any.sa_family == AF_INET6);
}

static struct in6_addr to_ipv6(const union address *address) {
    if (address->any.sa_family == AF_INET6) return address->v6.sin6_addr;
    return (struct in6_addr){.s6_addr32 = {0, 0, htonl(0xffff), address->v4.sin_addr.s_addr}};
}

static bool is_local(struct in6_addr ip) {
    if (IN6_IS_ADDR_LOOPBACK(&ip) || IN6_IS_ADDR_UNSPECIFIED(&ip)) return true;
    if (IN6_IS_ADDR_V4MAPPED(&ip) && (ip.s6_addr[12] == 127 || ip.s6_addr32[3] == 0)) return true;

    struct ifaddrs *interfaces;
    if (getifaddrs(&interfaces) != 0) return false;

    bool is_found = false;
    for (struct ifaddrs *it = interfaces; it && !is_found; it = it->ifa_next) {
        const union address *own = (const union address *)it->ifa_addr;
        if (!is_ip(own)) continue;

        struct in6_addr own_ip = to_ipv6(own);
        is_found = memcmp(&ip, &own_ip, sizeof ip) == 0;
    }
    freeifaddrs(interfaces);
    return is_found;
}

/* Returns the error of the call, or 0 if it may continue. */
static int check(const struct seccomp_notif *call) {
    int position = call->data.nr == SYS_connect ? CONNECT_ADDRESS : SENDTO_ADDRESS;
    union address address = {.v6 = {0}};
    socklen_t length = call->data.args[position + 1];
    if (length > sizeof address) length = sizeof address;

    struct iovec from = {(void *)call->data.args[position], length};
    struct iovec to = {&address, length};
    if (process_vm_readv(call->pid, &to, 1, &from, 1, 0) < 0) return errno;

    return !is_ip(&address) || is_local(to_ipv6(&address)) ? 0 : ENETUNREACH;
}

/* If this process ends, the filtered calls fail. */
static _Noreturn void supervise(int listener) {
    for (;;) {
        struct seccomp_notif call = {0};
        if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) {
            /* ENOENT: a signal has interrupted the caller. */
            if (errno == EINTR || errno == ENOENT) continue;
            err(EXIT_SETUP, "cannot receive a system call");
        }

        struct seccomp_notif_resp response = {.id = call.id, .error = -check(&call)};
        if (response.error == 0) response.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE;
        if (ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response) != 0 && errno != ENOENT) {
            err(EXIT_SETUP, "cannot continue a system call, which needs Linux 5.5");
        }
    }
}

/* The control message that passes one descriptor. */
union descriptor_message {
    struct cmsghdr header;
    char bytes[CMSG_SPACE(sizeof(int))];
};

/* Sends `*descriptor` over a Unix socket, or receives it, depending on the system call. */
static bool transfer(long system_call, int channel, int *descriptor) {
    union descriptor_message control = {
        .header = {
            .cmsg_len = CMSG_LEN(sizeof(int)),
            .cmsg_level = SOL_SOCKET,
            .cmsg_type = SCM_RIGHTS,
        },
    };
    struct msghdr message = {
        .msg_iov = &(struct iovec){&(char){0}, 1},
        .msg_iovlen = 1,
        .msg_control = &control,
        .msg_controllen = sizeof control,
    };
    char *data = control.bytes + CMSG_LEN(0);

    memcpy(data, descriptor, sizeof(int));
    if (syscall(system_call, channel, &message, 0) != 1) return false;
    memcpy(descriptor, data, sizeof(int));
    return true;
}

/* Runs until the server exits. A signal to the whole process group must not end it earlier. */
static _Noreturn void run_supervisor(pid_t server, int channel) {
    sigset_t signals;
    sigfillset(&signals);
    sigprocmask(SIG_BLOCK, &signals, nullptr);
    prctl(PR_SET_PDEATHSIG, SIGKILL);

    int listener = -1;
    if (getppid() != server || !transfer(SYS_recvmsg, channel, &listener)) _exit(EXIT_SETUP);
    supervise(listener);
}

int main(int count, char **arguments) {
    if (count < 2) errx(EXIT_SETUP, "usage: local_only COMMAND...");

    int channel[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, channel) != 0) {
        err(EXIT_SETUP, "cannot create a socket pair");
    }

    /* The supervisor must not inherit the filter, because `getifaddrs` calls `sendto`. */
    pid_t server = getpid();
    pid_t supervisor = fork();
    if (supervisor < 0) err(EXIT_SETUP, "cannot start the supervisor");
    if (supervisor == 0) run_supervisor(server, channel[0]);

    /* Lets the supervisor read the addresses. This fails without Yama, and is then not needed. */
    prctl(PR_SET_PTRACER, supervisor);

    int listener = install_filter();
    if (listener < 0 || !transfer(SYS_sendmsg, channel[1], &listener)) {
        err(EXIT_SETUP, "cannot install the filter; use a network namespace with only loopback");
    }

    execvp(arguments[1], arguments + 1);
    err(EXIT_SETUP, "cannot run %s", arguments[1]);
}
