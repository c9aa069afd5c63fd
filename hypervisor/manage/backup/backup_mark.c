// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/backup_mark.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/xattr.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/vm_glance.h"

#define ATTRIBUTE "trusted.lunvm.backup-job"

enum { VALUE_BYTES = PERSISTENT_ID_BYTES + RECORD_NAME_BYTES };

static bool fail(const char *verb, const char *directory, struct text *why)
{
    text_fail(why, code_of_errno(errno), "cannot %s whether %s needs backups: %s", verb, directory,
              path_beneath_error_text(-errno));
    return false;
}

// False if the daemon has not told both.
static bool read_at_glance(struct vm_glance *glance, const char *directory,
                           struct persistent_id *id, char value[VALUE_BYTES])
{
    const char *name = basename(directory);
    struct peek *peek = &glance->files;
    vm_glance_enter(glance, directory, (size_t)(name - 1 - directory));
    *peek = (struct peek){.count = 0};
    peek_add(peek, PEEK_ATTRIBUTE, name, "", PERSISTENT_ID_NAME);
    peek_add(peek, PEEK_ATTRIBUTE, name, "", ATTRIBUTE);
    peek_ask(peek, glance->descriptor);
    const struct peek_answer *own = peek_find(peek, PEEK_ATTRIBUTE, name, "", PERSISTENT_ID_NAME);
    const struct peek_answer *mark = peek_find(peek, PEEK_ATTRIBUTE, name, "", ATTRIBUTE);
    if (own == NULL || mark == NULL || mark->error == ENOENT ||
        !persistent_id_decode(own->bytes, own->length, id))
        return false;
    vm_glance_copy(mark, value, VALUE_BYTES);
    return true;
}

bool backup_mark_read(const char *directory, struct vm_glance *glance, struct backup_mark *mark,
                      struct text *why)
{
    char value[VALUE_BYTES] = "";
    struct persistent_id id;
    *mark = (struct backup_mark){.is_set = false};
    if (glance == NULL || !read_at_glance(glance, directory, &id, value)) {
        if (!vm_id_read_directory(directory, &id, why))
            return false;
        if (getxattr(directory, ATTRIBUTE, value, sizeof(value) - 1) < 0 && errno != ENODATA &&
            errno != EOPNOTSUPP)
            return fail("read", directory, why);
    }
    text_copy(mark->vm_id, sizeof(mark->vm_id), id.text);
    mark->is_set = strncmp(value, id.text, PERSISTENT_ID_BYTES - 1) == 0;
    if (mark->is_set)
        text_copy(mark->job, sizeof(mark->job), value + PERSISTENT_ID_BYTES);
    return true;
}

bool backup_mark_write(const char *directory, const char *job, struct text *why)
{
    struct persistent_id id;
    TEXT(value, VALUE_BYTES);
    CLEANUP_CLOSE int folder = path_named_open(directory, O_RDONLY | O_DIRECTORY, 0);
    errno = -(folder < 0 ? folder : persistent_id_read(folder, &id));
    if (errno != 0)
        return fail("record", directory, why);
    text_add(&value, "%s %s", id.text, job);
    return (fsetxattr(folder, ATTRIBUTE, value.bytes, value.length, 0) == 0 &&
            fsync(folder) == 0) ||
           fail("record", directory, why);
}

void backup_mark_restored(const char *directory, struct json_object *about, bool is_copy,
                          struct paths *warnings)
{
    const char *job = json_string(about, "job");
    TEXT(why, 2 * PATH_MAX);
    if (job == NULL || geteuid() != 0 || mount_type_is_foreign(directory) ||
        (is_copy && strcmp(directory, json_text(about, "directory")) != 0))
        return;
    if (!backup_mark_write(directory, job, &why))
        paths_add(warnings, why.bytes);
}
