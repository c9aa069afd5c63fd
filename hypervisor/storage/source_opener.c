// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/source_opener.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <strings.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/import/readers/charset.h"

const char *source_last_name(const char *path)
{
    const char *name = path + strlen(path);
    while (name > path && name[-1] != '/' && name[-1] != '\\')
        name--;
    return name;
}

// As this host would write it: in UTF-8, with slashes, without "[datastore] " and a URL's escapes.
static void respell(const char *path, struct text *spelling)
{
    TEXT(ignored, 1); // a path that cannot be decoded is tried as it is
    CLEANUP_FREE char *decoded = charset_decode(path, strlen(path), "", &ignored);
    const char *at = decoded != NULL ? decoded : path;
    if (*at == '[' && strstr(at, "] ") != NULL)
        at = strstr(at, "] ") + strlen("] ");
    for (; *at != '\0'; at++) {
        bool is_escape =
            *at == '%' && isxdigit((unsigned char)at[1]) && isxdigit((unsigned char)at[2]);
        int byte = is_escape ? (int)strtoul((const char[]){at[1], at[2], '\0'}, NULL, 16) : *at;
        text_add(spelling, "%c", byte == '\\' ? '/' : byte);
        at += is_escape ? 2 : 0;
    }
}

bool source_names_match(const char *path, const char *name)
{
    TEXT(spelling, PATH_MAX);
    respell(path, &spelling);
    return strcasecmp(source_last_name(path), name) == 0 ||
           strcasecmp(source_last_name(spelling.bytes), name) == 0;
}

// --- searching -----------------------------------------------------------------------------------

struct search {
    struct source_opener *opener;
    const struct vhd_file *from;
    const char *wanted;
    struct vhd_file **file;
    unsigned flags;
};

static bool is_elsewhere(int result)
{
    return result == -ENOENT || result == -ENOTDIR || result == -EPERM || result == -ENAMETOOLONG;
}

static int try_confined(const struct search *search, const char *path)
{
    struct vhd_posix_opener confined;
    vhd_posix_opener_init(&confined, VHD_POSIX_CONFINED | search->flags);
    confined.allowed = search->opener->allowed.descriptor;
    if (*source_last_name(path) == '.')
        return -EPERM;
    int result = confined.opener.open(&confined.opener, search->from, path, false, search->file);
    if (result != -EPERM || (search->opener->top_formats >> vhd_content_of_name(path) & 1) == 0)
        return result;
    confined.allowed = search->opener->top.descriptor;
    return confined.opener.open(&confined.opener, search->from, path, false, search->file);
}

static int try_path(const struct search *search, const char *path)
{
    int result = try_confined(search, path);
    if (result < 0 || strpbrk(search->wanted, "/\\") == NULL ||
        memcmp((*search->file)->identity, search->from->identity, sizeof(search->from->identity)) !=
            0)
        return result;
    vhd_file_close(*search->file);
    *search->file = NULL;
    return -ENOENT;
}

// The longest tail of the path that exists wins, so that copies of two datastores stay apart. The
// folders of one datastore lie side by side.
static int try_tails(const struct search *search, const char *path)
{
    const struct source_folder *folders[] = {&search->opener->top, &search->opener->allowed};
    int result = -ENOENT;
    for (const char *tail = path; tail != NULL && is_elsewhere(result); tail = strchr(tail, '/')) {
        tail += strspn(tail, "/");
        result = *tail != '\0' ? try_path(search, tail) : -ENOENT;
        for (size_t i = 0; i < 2 && is_elsewhere(result) && *tail != '\0'; i++) {
            TEXT(whole, 2 * PATH_MAX);
            text_add(&whole, "%s/%s", folders[i]->path, tail);
            if (folders[i]->descriptor >= 0)
                result = try_path(search, whole.bytes);
        }
        TEXT(beside, 2 * PATH_MAX);
        text_add(&beside, "../%s", tail);
        if (is_elsewhere(result) && strchr(tail, '/') != NULL)
            result = try_path(search, beside.bytes);
    }
    return result;
}

// The files may have kept their names in the code page, or the description was taken for UTF-8.
static int try_encoding(const struct search *search, const char *path, const char *spelling)
{
    const char *encoding = search->opener->encoding;
    if (encoding == NULL || *encoding == '\0')
        return -ENOENT;
    CLEANUP_FREE char *decoded = charset_name_to_utf8(path, encoding);
    CLEANUP_FREE char *encoded = charset_name_from_utf8(spelling, encoding);
    TEXT(respelled, PATH_MAX);
    respell(decoded != NULL ? decoded : "", &respelled);
    int result = try_tails(search, respelled.bytes);
    return is_elsewhere(result) && encoded != NULL ? try_tails(search, encoded) : result;
}

static int find(struct search *search, const char *path)
{
    TEXT(spelling, PATH_MAX);
    respell(path, &spelling);
    search->flags = VHD_POSIX_EXACT_CASE;
    int first = try_path(search, path);
    if (!is_elsewhere(first))
        return first;
    int result = try_tails(search, path);
    if (is_elsewhere(result))
        result = try_tails(search, spelling.bytes);
    if (is_elsewhere(result))
        result = try_encoding(search, path, spelling.bytes);
    search->flags = 0;
    if (is_elsewhere(result))
        result = try_tails(search, spelling.bytes);
    struct text *notes = search->opener->notes;
    if (result == 0 && notes != NULL && strcmp(spelling.bytes, (*search->file)->name) != 0)
        text_add(notes, "Using %s for %s.\n", (*search->file)->name, path);
    return is_elsewhere(result) ? first : result;
}

static int open_file(struct vhd_opener *base, const struct vhd_file *from, const char *path,
                     bool is_writable, struct vhd_file **file)
{
    struct source_opener *opener = (struct source_opener *)base;
    struct vhd_posix_opener plain;
    struct search search = {.opener = opener, .from = from, .wanted = path, .file = file};
    vhd_posix_opener_init(&plain, 0);
    if (is_writable)
        return -EROFS;
    if (from == NULL)
        return plain.opener.open(&plain.opener, NULL, path, false, file);
    int result = find(&search, path);
    if (result < 0)
        return result;
    opener->opened =
        memory_resize(opener->opened, opener->opened_count + 1, sizeof(*opener->opened));
    memcpy(opener->opened[opener->opened_count++], (*file)->identity, sizeof(*opener->opened));
    return 0;
}

int source_opener_open(struct source_opener *opener, const struct vhd_file *from, const char *path,
                       struct vhd_file **file, struct text *why)
{
    int result = open_file(&opener->posix.opener, from, path, false, file);
    if (result < 0 && why != NULL)
        text_fail(why,
                  result == -EBUSY   ? CODE_FILE_IN_USE
                  : result == -EPERM ? CODE_IMPORT
                                     : code_of_errno(result),
                  "%s: %s", path,
                  result == -EBUSY    ? "the disk is in use; stop the VM that runs on it"
                  : result == -EINVAL ? "not a regular file"
                  : result == -EPERM
                      ? "it is outside the source's directory; use --allow-dir to permit that"
                      : vhd_opener_error_text(result));
    return result;
}

// --- setup ---------------------------------------------------------------------------------------

void source_opener_init(struct source_opener *opener)
{
    *opener = (struct source_opener){.top = {.descriptor = -1}, .allowed = {.descriptor = -1}};
    vhd_posix_opener_init(&opener->posix, VHD_POSIX_CONFINED);
    opener->posix.opener.open = open_file;
}

void source_opener_deinit(struct source_opener *opener)
{
    cleanup_close_descriptor(&opener->top.descriptor);
    cleanup_close_descriptor(&opener->allowed.descriptor);
    free(opener->opened);
}

bool source_folder_set(struct source_folder *folder, const char *path, struct text *why)
{
    cleanup_close_descriptor(&folder->descriptor);
    int result = path_named_resolve(path, R_OK, folder->path);
    folder->descriptor =
        result < 0 ? result : path_named_open(folder->path, O_RDONLY | O_DIRECTORY, 0);
    if (folder->descriptor >= 0)
        return true;
    text_fail(why, code_of_errno(folder->descriptor), "%s: %s", path,
              path_beneath_error_text(folder->descriptor));
    folder->descriptor = -1;
    return false;
}
