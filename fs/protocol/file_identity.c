// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/file_identity.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#define NO_BIRTH ".0000000000"

// fgetxattr(2) refuses O_PATH descriptors.
static int read_attribute(int file, const char *name, char value[FILE_IDENTITY_TEXT_BYTES])
{
    TEXT(path, 32);
    text_add(&path, "/proc/self/fd/%d", file);
    ssize_t length = getxattr(path.bytes, name, value, FILE_IDENTITY_TEXT_BYTES - 1);
    value[length > 0 ? length : 0] = '\0';
    return length >= 0 ? 0 : -errno;
}

static int ask_daemon(int file, struct timespec *born)
{
    char value[FILE_IDENTITY_TEXT_BYTES];
    char *end;
    int result = read_attribute(file, FILE_IDENTITY_BIRTH_NAME, value);
    if (result != 0)
        return result == -ENODATA || result == -EOPNOTSUPP ? 0 : result;
    born->tv_sec = strtoll(value, &end, 10);
    if (*end != '.')
        return -EPROTO;
    born->tv_nsec = strtol(end + 1, NULL, 10);
    return 0;
}

int file_identity_read(int file, struct file_identity *identity)
{
    struct statx found;
    *identity = (struct file_identity){0};
    if (statx(file, "", AT_EMPTY_PATH, STATX_INO | STATX_BTIME, &found) != 0)
        return -errno;
    identity->inode = found.stx_ino;
    if ((found.stx_mask & STATX_BTIME) == 0)
        return ask_daemon(file, &identity->born);
    identity->born = (struct timespec){found.stx_btime.tv_sec, found.stx_btime.tv_nsec};
    return 0;
}

bool file_identity_has_birth(const struct file_identity *identity)
{
    return identity->born.tv_sec != 0 || identity->born.tv_nsec != 0;
}

void file_identity_to_text(const struct file_identity *identity, struct text *text)
{
    text_add(text, "%llu.%lld%09ld", (unsigned long long)identity->inode,
             (long long)identity->born.tv_sec, identity->born.tv_nsec);
}

bool file_identity_text_lacks_birth(const char *text)
{
    const char *birth = strrchr(text, '.');
    return birth != NULL && strcmp(birth, NO_BIRTH) == 0;
}

// Whether `text` is `bare` with any birth time.
static bool completes(const char *text, const char *bare)
{
    const char *birth = strrchr(text, '.');
    return birth != NULL && file_identity_text_lacks_birth(bare) &&
           birth - text == strrchr(bare, '.') - bare &&
           strncmp(text, bare, (size_t)(birth - text)) == 0;
}

bool file_identity_texts_may_match(const char *a, const char *b)
{
    return strcmp(a, b) == 0 || completes(a, b) || completes(b, a);
}

int file_identity_mark(int directory)
{
    struct file_identity identity;
    TEXT(own, FILE_IDENTITY_TEXT_BYTES);
    int result = file_identity_read(directory, &identity);
    if (result != 0 || !file_identity_has_birth(&identity))
        return result;
    file_identity_to_text(&identity, &own);
    return fsetxattr(directory, FILE_IDENTITY_MARK_NAME, own.bytes, own.length, 0) == 0 ? 0
                                                                                        : -errno;
}

// A mark that an older release has copied from another directory names that one.
bool file_identity_is_marked(int directory)
{
    struct file_identity identity;
    char mark[FILE_IDENTITY_TEXT_BYTES];
    TEXT(own, FILE_IDENTITY_TEXT_BYTES);
    if (file_identity_read(directory, &identity) != 0 ||
        read_attribute(directory, FILE_IDENTITY_MARK_NAME, mark) != 0)
        return false;
    file_identity_to_text(&identity, &own);
    return strcmp(mark, own.bytes) == 0;
}
