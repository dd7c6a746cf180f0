/* Gives a process a bad machine. This library is loaded before the C library. TEST_FAULT names a file with a
 * number: how many milliseconds each sync of a file takes longer, or one of the three below. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/types.h>
#include <unistd.h>

#define SYNCS_FAIL -1
/* There are no random bytes for the tokens of clients. Nothing else asks for as many at once. */
#define NO_TOKENS -2
#define SYNCS_HANG -3
#define TOKEN_BYTES 32

static int fault(void) {
    char text[16] = {0};
    const char *path = getenv("TEST_FAULT");
    int file = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0) return 0;
    ssize_t length = read(file, text, sizeof text - 1);
    close(file);
    return length > 0 ? atoi(text) : 0;
}

static int slow_sync(long number, int file) {
    while (fault() == SYNCS_HANG) usleep(10000);
    int now = fault();
    if (now == SYNCS_FAIL) {
        errno = EIO;
        return -1;
    }
    for (int left = now; left > 0; left--) usleep(1000);
    return (int)syscall(number, file);
}

int fsync(int file) { return slow_sync(SYS_fsync, file); }

int fdatasync(int file) { return slow_sync(SYS_fdatasync, file); }

ssize_t getrandom(void *bytes, size_t length, unsigned int flags) {
    if (length == TOKEN_BYTES && fault() == NO_TOKENS) {
        errno = EIO;
        return -1;
    }
    return syscall(SYS_getrandom, bytes, length, flags);
}
