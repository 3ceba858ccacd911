// A slow memory card that may have a bad sector, as a library that is preloaded into a server.
//
// The folder CARD_FOLDER is on the card. The test changes the file CARD_STATE while the server runs.
// The server sees CARD_CORES processors, so it has the same threads on every host.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define POLL_MS 20
#define SECTOR_BYTES 4096
#define SMALL_CARD_BYTES 1000000000

struct state {
    int32_t sync_ms;
    int32_t is_stalled;
    // The file with an unreadable sector, or 0, and the position of that sector.
    uint64_t bad_inode;
    int64_t bad_position;
    // Unless it is 0, the card seems to be a small one of which this share is in use.
    int32_t used_percent;
};

static const volatile struct state *state;
static const char *folder;

__attribute__((constructor)) static void map_state(void) {
    folder = getenv("CARD_FOLDER");
    int fd = open(getenv("CARD_STATE"), O_RDONLY);
    void *mapped = mmap(NULL, sizeof *state, PROT_READ, MAP_SHARED, fd, 0);
    if (mapped == MAP_FAILED) abort();
    close(fd);
    state = mapped;
}

static void sleep_ms(int ms) {
    struct timespec rest = {ms / 1000, ms % 1000 * 1000000L};
    while (nanosleep(&rest, &rest) != 0 && errno == EINTR) {}
}

static int is_on_card(int fd) {
    char link[32], path[4096] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof path - 1) > 0 && strncmp(path, folder, strlen(folder)) == 0;
}

static void await_card(void) {
    while (state->is_stalled) sleep_ms(POLL_MS);
}

// No plan cuts the power, so the host's disk need not sync. Its delays would only add noise.
static int sync_card(void) {
    await_card();
    if (state->sync_ms > 0) sleep_ms(state->sync_ms);
    return 0;
}

int fsync(int fd) { return sync_card(); }
int fdatasync(int fd) { return sync_card(); }
int msync(void *address, size_t length, int flags) { return flags & MS_SYNC ? sync_card() : 0; }

int statvfs(const char *path, struct statvfs *volume) {
    int (*real)(const char *, struct statvfs *) = dlsym(RTLD_NEXT, "statvfs");
    int result = real(path, volume);
    if (result == 0 && state->used_percent > 0) {
        volume->f_blocks = SMALL_CARD_BYTES / volume->f_frsize;
        volume->f_bfree = volume->f_bavail = volume->f_blocks * (100 - state->used_percent) / 100;
    }
    return result;
}

#define STALLING(name, parameters, ...)                                   \
    ssize_t name parameters {                                             \
        static ssize_t(*real) parameters;                                 \
        if (!real) real = dlsym(RTLD_NEXT, #name);                        \
        if (state && state->is_stalled && is_on_card(fd)) await_card();   \
        return real(fd, __VA_ARGS__);                                     \
    }

STALLING(write, (int fd, const void *data, size_t size), data, size)
STALLING(pwrite, (int fd, const void *data, size_t size, off_t offset), data, size, offset)
STALLING(pwrite64, (int fd, const void *data, size_t size, off64_t offset), data, size, offset)
STALLING(writev, (int fd, const struct iovec *parts, int count), parts, count)
STALLING(pwritev, (int fd, const struct iovec *parts, int count, off_t offset), parts, count, offset)
STALLING(pwritev64, (int fd, const struct iovec *parts, int count, off64_t offset), parts, count, offset)

static int is_unreadable(int fd, off64_t offset, size_t size) {
    struct stat status;
    if (!state || !state->bad_inode || fstat(fd, &status) != 0 || status.st_ino != state->bad_inode) return 0;
    return offset < state->bad_position + SECTOR_BYTES && state->bad_position < offset + (off64_t)size && is_on_card(fd);
}

#define READING(name, parameters, position, length, ...)                  \
    ssize_t name parameters {                                             \
        static ssize_t(*real) parameters;                                 \
        if (!real) real = dlsym(RTLD_NEXT, #name);                        \
        if (!is_unreadable(fd, position, length)) return real(__VA_ARGS__); \
        errno = EIO;                                                      \
        return -1;                                                        \
    }

READING(pread, (int fd, void *data, size_t size, off_t offset), offset, size, fd, data, size, offset)
READING(pread64, (int fd, void *data, size_t size, off64_t offset), offset, size, fd, data, size, offset)
READING(preadv2, (int fd, const struct iovec *parts, int count, off_t offset, int flags), offset, parts->iov_len,
        fd, parts, count, offset, flags)
READING(sendfile, (int to, int fd, off_t *offset, size_t size), offset ? *offset : 0, size, to, fd, offset, size)
READING(sendfile64, (int to, int fd, off64_t *offset, size_t size), offset ? *offset : 0, size, to, fd, offset, size)

int sched_getaffinity(pid_t pid, size_t size, cpu_set_t *set) {
    CPU_ZERO_S(size, set);
    for (int core = atoi(getenv("CARD_CORES")); core-- > 0;) CPU_SET_S(core, size, set);
    return 0;
}
