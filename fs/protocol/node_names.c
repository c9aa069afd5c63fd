// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/node_names.h"

#include <stdbool.h>
#include <string.h>

#include "base/text.h"

static const char word[] = "node ";

// Returns names->count if the node is unknown.
static uint32_t index_of(const struct node_names *names, uint64_t node_id)
{
    uint32_t index = 0;
    while (index < names->count && names->entries[index].node_id != node_id)
        index++;
    return index;
}

void node_names_set(struct node_names *names, uint32_t node_id, const char *name)
{
    if (name[0] == '\0')
        return;
    uint32_t index = index_of(names, node_id);
    if (index == NODE_NAMES_MAX) {
        index--;
        memmove(names->entries, names->entries + 1, index * sizeof(names->entries[0]));
    } else if (index == names->count) {
        names->count++;
    }
    names->entries[index].node_id = node_id;
    text_copy(names->entries[index].name, NODE_NAME_BYTES, name);
}

static bool takes_name(const char *after_number)
{
    return strchr(" ,:;)", *after_number) != NULL && strncmp(after_number, " (", 2) != 0;
}

void node_names_annotate(const struct node_names *names, const char *message, struct text *text)
{
    const char *rest = message;
    for (const char *at = strstr(message, word); at != NULL; at = strstr(at + 1, word)) {
        const char *end = at + strlen(word);
        uint64_t node_id = 0;
        while (*end >= '0' && *end <= '9' && node_id <= UINT32_MAX)
            node_id = node_id * 10 + (uint64_t)(*end++ - '0');
        bool starts_word = at == message || at[-1] == ' ' || at[-1] == '(';
        uint32_t index = index_of(names, node_id);
        if (!starts_word || node_id == 0 || index == names->count || !takes_name(end))
            continue;
        text_add(text, "%.*s (%s)", (int)(end - rest), rest, names->entries[index].name);
        rest = end;
    }
    text_add(text, "%s", rest);
}
