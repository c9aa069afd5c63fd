// SPDX-License-Identifier: Apache-2.0
#include "fs/client/tool_lost_data.h"

#include "base/json.h"
#include "base/text.h"
#include "fs/client/file_names.h"

void tool_lost_data_name(struct json_object *answer, const char *mount, int patience_ms)
{
    struct json_object *rows = json_object_object_get(answer, "unreadable_data");
    struct file_names names = {0};
    if (json_length(rows) == 0)
        return;
    (void)file_names_search(&names, mount, rows, patience_ms); // the others keep their numbers
    for (size_t i = json_length(rows); i-- > 0;) {
        struct json_object *row = json_at(rows, i);
        if (file_names_is_reused(&names, row))
            json_object_array_del_idx(rows, i, 1);
        else
            json_add_text(row, "file", file_names_get(&names, json_number(row, "inode")));
    }
    file_names_deinit(&names);
}

void tool_lost_data_to_text(struct json_object *answer, size_t index, struct text *text)
{
    struct json_object *row = json_element(answer, "unreadable_data", index);
    const char *file = json_text_or(row, "file", NULL);
    if (file != NULL)
        text_add(text, "%s", file);
    else
        text_add(text, "inode %llu", json_number(row, "inode"));
    text_add(text, ": %llu bytes at offset %llu are unreadable", json_number(row, "length"),
             json_number(row, "offset"));
}
