// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/records/history_files.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "hypervisor/manage/host/cpu_baseline.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/manage/records/sample_spool.h"

void history_place_of_host(struct history_place *place, const char *host)
{
    *place = (struct history_place){.key = SPOOL_HOST};
    (void)snprintf(place->name, sizeof(place->name), "host.%.200s" HISTORY_SUFFIX, host);
}

bool history_place_of_key(struct history_place *place, const char *key, const char *directory)
{
    text_copy(place->key, sizeof(place->key), key);
    (void)snprintf(place->name, sizeof(place->name), "%s" HISTORY_SUFFIX, place->key);
    return cpu_volume_of(directory, place->volume);
}

bool history_place_of_vm(struct history_place *place, const char *directory)
{
    char identity[FILE_IDENTITY_TEXT_BYTES];
    return local_vm_identify(directory, identity) &&
           history_place_of_key(place, identity, directory);
}

int history_folder_open(const struct history_place *place, bool creates)
{
    if (place->volume[0] == '\0')
        return record_folder_open_any(HISTORY_FOLDER, creates);
    if (record_volume_is_usable(place->volume))
        return record_folder_open(place->volume, HISTORY_FOLDER, creates);
    errno = ENOTCONN;
    return -1;
}

void history_remove(const struct history_place *place)
{
    CLEANUP_CLOSE int folder = record_folder_open(place->volume, HISTORY_FOLDER, false);
    if (folder >= 0)
        unlinkat(folder, place->name, 0);
}

bool history_move(const struct history_place *from, const struct history_place *to)
{
    size_t length;
    if (strcmp(from->volume, to->volume) == 0)
        return true;
    CLEANUP_CLOSE int source = history_folder_open(from, false);
    CLEANUP_CLOSE int file = source >= 0 ? path_beneath_open(source, from->name, O_RDONLY, 0) : -1;
    if (file < 0)
        return errno == ENOENT;
    CLEANUP_FREE char *bytes = child_read(file, HISTORY_BYTES_MAX, &length);
    CLEANUP_CLOSE int target = history_folder_open(to, true);
    const struct draft_content content = {.bytes = bytes, .length = length, .mode = 0600};
    return target >= 0 && draft_replace(target, to->name, &content) == 0 &&
           unlinkat(source, from->name, 0) == 0;
}
