/* Keeps a process away from the push service and the webhook that a fixture names. It resolves no
 * host name, and connects only to loopback ports that a test can have opened. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <netdb.h>
#include <sys/syscall.h>
#include <unistd.h>

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    struct addrinfo numeric = hints == NULL ? (struct addrinfo){0} : *hints;
    numeric.ai_flags |= AI_NUMERICHOST;
    __typeof__(&getaddrinfo) next = dlsym(RTLD_NEXT, "getaddrinfo");
    return next(host, service, &numeric, found);
}

int connect(int socket, const struct sockaddr *address, socklen_t size) {
    const struct sockaddr_in *ip = (const struct sockaddr_in *)address;
    int is_of_test = address->sa_family == AF_INET && ntohl(ip->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET &&
                     ntohs(ip->sin_port) >= IPPORT_RESERVED;
    if (is_of_test || address->sa_family == AF_UNIX) return (int)syscall(SYS_connect, socket, address, size);
    errno = ECONNREFUSED;
    return -1;
}
