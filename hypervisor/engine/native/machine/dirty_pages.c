// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/dirty_pages.h"

#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { WORD_BITS = 64, WORD_COVERS = WORD_BITS * GUEST_RAM_PAGE_BYTES };

// Gaps between regions are less than the first 4 GiB. Others map the log alone: so whole pages.
static uint64_t log_bytes_of(uint64_t memory_bytes)
{
    uint64_t bytes = (memory_bytes + GUEST_RAM_HIGH_BEGIN) / WORD_COVERS * sizeof(uint64_t);
    return (bytes / GUEST_RAM_PAGE_BYTES + 1) * GUEST_RAM_PAGE_BYTES;
}

static uint64_t groups_bytes_of(uint64_t log_bytes)
{
    return (log_bytes / GUEST_LOG_GROUP_PAGES / sizeof(uint64_t) + 1) * sizeof(uint64_t);
}

static uint64_t file_bytes_of(uint64_t log_bytes)
{
    return 2 * (log_bytes + groups_bytes_of(log_bytes));
}

int dirty_pages_make(uint64_t memory_bytes)
{
    int file = memfd_create("dirty pages", MFD_CLOEXEC);
    if (file < 0 || ftruncate(file, (off_t)file_bytes_of(log_bytes_of(memory_bytes))) == 0)
        return file;
    close(file);
    return -1;
}

bool dirty_pages_map(struct dirty_pages *pages, int file, uint64_t memory_bytes)
{
    uint64_t bytes = log_bytes_of(memory_bytes);
    uint8_t *both = mmap(NULL, file_bytes_of(bytes), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (both == MAP_FAILED) {
        close(file);
        return false;
    }
    uint8_t *groups = both + 2 * bytes;
    *pages = (struct dirty_pages){{both, bytes, file, (void *)groups},
                                  (void *)(both + bytes),
                                  memory_bytes / WORD_COVERS,
                                  (void *)(groups + groups_bytes_of(bytes))};
    return true;
}

void dirty_pages_unmap(struct dirty_pages *pages)
{
    if (pages->words == NULL)
        return;
    munmap(pages->log.bits, file_bytes_of(pages->log.bytes));
    close(pages->log.file);
    *pages = (struct dirty_pages){.words = NULL};
}

uint64_t dirty_pages_skip_clean(const uint64_t *groups, uint64_t word, uint64_t end)
{
    while (word < end) {
        uint64_t group = word / DIRTY_GROUP_WORDS,
                 rest = groups[group / WORD_BITS] >> group % WORD_BITS;
        if ((rest & 1) != 0)
            break;
        group += rest != 0 ? (uint64_t)__builtin_ctzll(rest) : WORD_BITS - group % WORD_BITS;
        word = group * DIRTY_GROUP_WORDS;
    }
    return word;
}

void dirty_pages_add_word(struct dirty_pages *pages, uint64_t word, uint64_t bits)
{
    uint64_t group = word / DIRTY_GROUP_WORDS;
    pages->words[word] |= bits;
    pages->groups[group / WORD_BITS] |= UINT64_C(1) << group % WORD_BITS;
}

void dirty_pages_add(struct dirty_pages *pages, uint64_t page)
{
    dirty_pages_add_word(pages, page / WORD_BITS, UINT64_C(1) << page % WORD_BITS);
}

uint64_t dirty_pages_bytes(const struct dirty_pages *pages)
{
    uint64_t count = 0, end = pages->word_count;
    for (uint64_t i = 0; (i = dirty_pages_skip_clean(pages->groups, i, end)) < end; i++)
        count += (uint64_t)__builtin_popcountll(pages->words[i]);
    return count * GUEST_RAM_PAGE_BYTES;
}

bool dirty_pages_take(struct dirty_pages *pages, uint64_t *page)
{
    uint64_t end = pages->word_count;
    for (uint64_t i = *page / WORD_BITS; (i = dirty_pages_skip_clean(pages->groups, i, end)) < end;
         i++) {
        uint64_t word = pages->words[i];
        if (word == 0)
            continue;
        pages->words[i] = word & (word - 1);
        *page = i * WORD_BITS + (uint64_t)__builtin_ctzll(word);
        return true;
    }
    memset(pages->groups, 0, groups_bytes_of(pages->log.bytes));
    return false;
}

void dirty_pages_mark_log(struct dirty_pages *pages, bool is_marked)
{
    memset(pages->log.groups, is_marked ? UINT8_MAX : 0, groups_bytes_of(pages->log.bytes));
}
