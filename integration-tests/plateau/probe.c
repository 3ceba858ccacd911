// A library that is preloaded into a server. It lets time pass at once, and counts the bytes that the server has allocated.
//
// The file PROBE_CLOCK has the seconds that were skipped. All servers share it. The file PROBE_HEAP gets the count.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <malloc.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

void *__libc_malloc(size_t), *__libc_calloc(size_t, size_t), *__libc_realloc(void *, size_t), *__libc_memalign(size_t, size_t);
void __libc_free(void *);

static _Atomic long no_skip, early_bytes, *skipped_s = &no_skip, *heap_bytes = &early_bytes;

static _Atomic long *map_number(const char *variable) {
    int fd = open(getenv(variable), O_RDWR);
    void *mapped = mmap(NULL, sizeof(long), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (mapped == MAP_FAILED) abort();
    close(fd);
    return mapped;
}

__attribute__((constructor)) static void map_numbers(void) {
    skipped_s = map_number("PROBE_CLOCK");
    heap_bytes = map_number("PROBE_HEAP");
    *heap_bytes = early_bytes;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    static int (*real)(clockid_t, struct timespec *);
    if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(clock, time);
    int is_processor_time = clock < 0 || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID;
    if (result == 0 && !is_processor_time) time->tv_sec += *skipped_s;
    return result;
}

// Rust's timed waits give the kernel a deadline, and the kernel's clock has skipped nothing.
long syscall(long number, ...) {
    static long (*real)(long, ...);
    if (!real) real = dlsym(RTLD_NEXT, "syscall");
    long words[6];
    va_list list;
    va_start(list, number);
    for (int at = 0; at < 6; at++) words[at] = va_arg(list, long);
    va_end(list);
    struct timespec deadline;
    if (number == SYS_futex && ((int)words[1] & FUTEX_CMD_MASK) == FUTEX_WAIT_BITSET && words[3]) {
        deadline = *(struct timespec *)words[3];
        deadline.tv_sec -= *skipped_s;
        if (deadline.tv_sec < 0) deadline.tv_sec = 0;
        words[3] = (long)&deadline;
    }
    return real(number, words[0], words[1], words[2], words[3], words[4], words[5]);
}

static void *count_block(void *block) {
    *heap_bytes += malloc_usable_size(block);
    return block;
}

void *malloc(size_t size) { return count_block(__libc_malloc(size)); }

void *calloc(size_t count, size_t size) { return count_block(__libc_calloc(count, size)); }

int posix_memalign(void **block, size_t alignment, size_t size) {
    *block = count_block(__libc_memalign(alignment, size));
    return *block ? 0 : ENOMEM;
}

void *realloc(void *block, size_t size) {
    size_t before = malloc_usable_size(block);
    void *moved = __libc_realloc(block, size);
    if (moved || size == 0) *heap_bytes -= before;
    return count_block(moved);
}

void free(void *block) {
    *heap_bytes -= malloc_usable_size(block);
    __libc_free(block);
}
