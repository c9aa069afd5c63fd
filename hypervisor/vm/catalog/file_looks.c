// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/catalog/file_looks.h"

#include <limits.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/protocol/peek.h"

struct question {
    struct file_look look; // first
    const char *folder_name, *name;
};

static int by_path(const void *one, const void *other)
{
    return strcmp(((const struct file_look *)one)->path, ((const struct file_look *)other)->path);
}

static int by_top(const void *one, const void *other)
{
    return strcmp((*(struct file_look *const *)one)->top, (*(struct file_look *const *)other)->top);
}

// NULL unless it is an ordinary name, with something before it.
static const char *cut_last_part(char *path)
{
    char *slash = strrchr(path, '/');
    if (slash == NULL || slash == path)
        return NULL;
    *slash++ = '\0';
    return slash[strspn(slash, ".")] != '\0' && strlen(slash) <= NAME_MAX ? slash : NULL;
}

const struct file_look *file_looks_add(struct file_looks *looks, const char *path)
{
    void **known = tfind(&(struct file_look){.path = (char *)path}, &looks->tree, by_path);
    if (known != NULL)
        return *known;
    struct question *question = memory_new(sizeof(*question));
    struct file_look *look = &question->look;
    look->path = strdup(path);
    look->top = strdup(path);
    CHECK(look->path != NULL && look->top != NULL && tsearch(look, &looks->tree, by_path) != NULL);
    if ((question->name = cut_last_part(look->top)) != NULL &&
        (question->folder_name = cut_last_part(look->top)) != NULL) {
        looks->unasked = (struct file_look **)memory_resize(
            (void *)looks->unasked, looks->unasked_count + 1, sizeof(struct file_look *));
        looks->unasked[looks->unasked_count++] = look;
    }
    return look;
}

static bool take_stamp(const struct peek_answer *answer, mode_t type, struct file_stamp *stamp)
{
    if (answer == NULL || (answer->mode & S_IFMT) != type || answer->length != sizeof(stamp->stamp))
        return false;
    stamp->inode = answer->inode;
    memcpy(&stamp->stamp, answer->bytes, sizeof(stamp->stamp));
    return true;
}

static bool add_questions(struct peek *peek, const struct question *question)
{
    return peek_add(peek, PEEK_STAMP, question->folder_name, "", "") &&
           peek_add(peek, PEEK_STAMP, question->folder_name, question->name, "");
}

static void take_answers(const struct peek *peek, struct question *question, const char *real_top)
{
    struct file_look *look = &question->look;
    look->is_plain =
        take_stamp(peek_find(peek, PEEK_STAMP, question->folder_name, "", ""), S_IFDIR,
                   &look->folder) &&
        take_stamp(peek_find(peek, PEEK_STAMP, question->folder_name, question->name, ""), S_IFREG,
                   &look->file) &&
        (look->real_top = strdup(real_top)) != NULL;
}

// They all have the same top.
static void ask_below_top(struct file_look **looks, size_t count)
{
    CLEANUP_FREE char *real = realpath(looks[0]->top, NULL);
    CLEANUP_CLOSE int top = real != NULL ? peek_open(real) : -1;
    for (size_t next = 0, end = 0; next < count && top >= 0;) {
        struct peek peek = {.count = 0};
        while (end < count && add_questions(&peek, (struct question *)looks[end]))
            end++;
        if (!peek_ask(&peek, top))
            return;
        for (; next < end; next++)
            take_answers(&peek, (struct question *)looks[next], real);
    }
}

void file_looks_ask(struct file_looks *looks)
{
    struct file_look **unasked = looks->unasked;
    if (looks->unasked_count == 0)
        return;
    qsort((void *)unasked, looks->unasked_count, sizeof(struct file_look *), by_top);
    for (size_t first = 0, end = 0; first < looks->unasked_count; first = end) {
        while (end < looks->unasked_count && strcmp(unasked[end]->top, unasked[first]->top) == 0)
            end++;
        ask_below_top(unasked + first, end - first);
    }
    looks->unasked_count = 0;
}

static void free_look(void *question)
{
    struct file_look *look = question;
    free(look->path);
    free(look->top);
    free(look->real_top);
    free(look);
}

void file_looks_deinit(struct file_looks *looks)
{
    tdestroy(looks->tree, free_look);
    free((void *)looks->unasked);
}
