// SPDX-License-Identifier: Apache-2.0
#include "base/block/sysfs.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/text.h"

void sysfs_join(char path[PATH_MAX], const char *directory, const char *name)
{
    struct text text;
    text_init(&text, path, PATH_MAX);
    text_add(&text, "%s/%s", directory, name);
}

void sysfs_block_directory(char path[PATH_MAX], const char *sys, dev_t device)
{
    snprintf(path, PATH_MAX, "%s/dev/block/%u:%u", sys, major(device), minor(device));
}

bool sysfs_has(const char *directory, const char *name)
{
    char path[PATH_MAX];
    sysfs_join(path, directory, name);
    return access(path, F_OK) == 0;
}

bool sysfs_read(const char *directory, const char *name, char *line, size_t size)
{
    char path[PATH_MAX];
    sysfs_join(path, directory, name);
    FILE *file = fopen(path, "re");
    bool is_read = file != NULL && fgets(line, (int)size, file) != NULL;
    if (file != NULL)
        fclose(file);
    line[is_read ? strcspn(line, "\n") : 0] = '\0';
    return is_read;
}

long sysfs_read_number(const char *directory, const char *name, long otherwise)
{
    char line[64];
    if (!sysfs_read(directory, name, line, sizeof(line)))
        return otherwise;
    return strcmp(line, "off") == 0 ? -1 : strtol(line, NULL, 10);
}

dev_t sysfs_read_device(const char *directory)
{
    char line[32], *colon;
    sysfs_read(directory, "dev", line, sizeof(line));
    unsigned long high = strtoul(line, &colon, 10);
    return *colon == ':' ? makedev((unsigned)high, (unsigned)strtoul(colon + 1, NULL, 10)) : 0;
}
