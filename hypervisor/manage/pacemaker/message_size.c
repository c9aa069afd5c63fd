// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/pacemaker/message_size.h"

#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/pacemaker/resources.h"

#define VARIABLE "PCMK_ipc_buffer="

// tests/bench/protected prints the compressed size, which is 330 bytes a VM on three hosts.
enum { BASE_BYTES = 4096, VM_BYTES = 200, HISTORY_BYTES = 50 };
enum { DEFAULT_BYTES = 128 << 10, ADVISED_BYTES = 1 << 20, DECIMAL = 10 };

static uint64_t estimate(const struct cib *cib, uint64_t more_vms)
{
    uint64_t vms = more_vms, hosts = 0;
    for (const struct xml *vm = NULL; (vm = resources_next_vm(cib, vm)) != NULL;)
        vms++;
    for (const struct xml *node = cib->nodes->first; node != NULL; node = node->next)
        hosts++;
    return BASE_BYTES + vms * (VM_BYTES + hosts * HISTORY_BYTES);
}

// Whether one of the file's entries begins with `prefix`. `number` gets what follows that.
static bool find_entry(const char *process, const char *name, int separator, const char *prefix,
                       uint64_t *number)
{
    char *entry = NULL;
    size_t capacity = 0;
    bool is_found = false;
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/%s", process, name);
    FILE *file = fopen(path.bytes, "re");
    if (file == NULL)
        return false;
    while (!is_found && getdelim(&entry, &capacity, separator, file) > 0)
        is_found = strncmp(entry, prefix, strlen(prefix)) == 0;
    *number = is_found ? strtoull(entry + strlen(prefix), NULL, DECIMAL) : 0;
    free(entry);
    (void)fclose(file);
    return is_found;
}

// Its files may have been edited since it has started. It ignores a value below its default.
static uint64_t read_buffer_bytes(void)
{
    glob_t processes = {.gl_pathc = 0};
    uint64_t bytes = DEFAULT_BYTES;
    glob("/proc/[0-9]*", GLOB_NOSORT, NULL, &processes);
    for (size_t i = 0; i < processes.gl_pathc; i++) {
        const char *process = processes.gl_pathv[i];
        uint64_t value;
        if (find_entry(process, "comm", '\n', "pacemaker-based", &value) &&
            find_entry(process, "environ", '\0', VARIABLE, &value))
            bytes = MAX(bytes, value);
    }
    globfree(&processes);
    return bytes;
}

static bool fits(uint64_t bytes, uint64_t *buffer_bytes, const char *verdict, struct text *why)
{
    uint64_t advised = ADVISED_BYTES;
    if (bytes > DEFAULT_BYTES && *buffer_bytes == 0)
        *buffer_bytes = read_buffer_bytes();
    if (bytes <= MAX(*buffer_bytes, DEFAULT_BYTES))
        return true;
    while (advised < 2 * bytes)
        advised *= 2;
    text_fail(why, CODE_SETTING,
              "Pacemaker's message buffer of %" PRIu64 " bytes is %s; set " VARIABLE "%" PRIu64
              " in /etc/default/pacemaker on all hosts, and restart Pacemaker on one after the "
              "other",
              *buffer_bytes, verdict, advised);
    return false;
}

bool message_size_admits(const struct cib *cib, uint64_t *buffer_bytes, struct text *why)
{
    return fits(estimate(cib, 1), buffer_bytes, "too small for another VM", why);
}

bool message_size_is_ample(const struct cib *cib, struct text *why)
{
    uint64_t bytes = estimate(cib, 0), buffer_bytes = 0;
    return fits(bytes + bytes / 2, &buffer_bytes, "nearly full", why);
}
