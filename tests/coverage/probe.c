// SPDX-License-Identifier: Apache-2.0
// Records which basic blocks a program runs, in a build with COVERAGE=1.
//
// The tests kill most daemons, and gcov writes its counts only at exit. So all processes of a
// program share one mapped file, COVERAGE_MAP, which has a byte for every four bytes of code. A
// call takes five, so each has a byte of its own. A process that cannot map the file, as in an
// emulated host, records nothing.
#include <fcntl.h>
#include <stddef.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#ifndef COVERAGE_MAP
#define COVERAGE_MAP "coverage.map"
#endif

// The names of the linker and the compiler.
extern const char code_begin[] __asm__("__executable_start");
extern const char code_end[] __asm__("etext");
void block_is_entered(void) __asm__("__sanitizer_cov_trace_pc");

static volatile char *map;

void block_is_entered(void)
{
    size_t index = (size_t)((const char *)__builtin_return_address(0) - code_begin) / 4;
    if (map != NULL && map[index] == 0) {
        map[index] = 1;
    }
}

__attribute__((constructor)) static void open_map(void)
{
    size_t bytes = (size_t)(code_end - code_begin) / 4 + 1;
    int file = open(COVERAGE_MAP, O_RDWR | O_CREAT | O_CLOEXEC, 0666);
    if (file < 0) {
        return;
    }
    // The next process may be another user's. If this one is, the mode has been set.
    (void)fchmod(file, 0666);
    if (ftruncate(file, (off_t)bytes) == 0) {
        void *mapped = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
        map = mapped == MAP_FAILED ? NULL : mapped;
    }
    close(file);
}
