// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/persistent_id.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>
#include <sys/xattr.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/siphash.h"
#include "base/text.h"
#include "fs/protocol/run_lock.h"

#define PATTERN "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx"
#define BLANKS  " \t\r\n"

// --- values --------------------------------------------------------------------------------------

// With the version and the variant of a random UUID, for programs that check them.
static void format(uint8_t bytes[16], char text[PERSISTENT_ID_BYTES])
{
    struct text out;
    bytes[6] = (bytes[6] & 0x0f) | 0x40;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    text_init(&out, text, PERSISTENT_ID_BYTES);
    text_add_uuid(&out, bytes);
}

static void hash(const uint8_t key[16], const char *input, char text[PERSISTENT_ID_BYTES])
{
    uint8_t bytes[16];
    for (int half = 0; half < 2; half++) {
        TEXT(message, PATH_MAX + 64);
        text_add(&message, "%d %s", half, input);
        uint64_t word = siphash24(key, message.bytes, message.length);
        for (int i = 0; i < 8; i++)
            bytes[8 * half + i] = (uint8_t)(word >> 8 * i);
    }
    format(bytes, text);
}

void persistent_id_native(const uint8_t uuid[16], const struct file_identity *identity,
                          struct persistent_id *id)
{
    struct text first;
    text_init(&first, id->first, sizeof(id->first));
    file_identity_to_text(identity, &first);
    hash(uuid, id->first, id->text);
}

void persistent_id_derive(const char *owner, const char *key, char text[PERSISTENT_ID_BYTES])
{
    TEXT(input, PATH_MAX + PERSISTENT_ID_BYTES + 1);
    text_add(&input, "%s %s", owner, key);
    hash((const uint8_t[16]){0}, input.bytes, text);
}

static void add_exclusively(uint8_t bytes[16], const char *id)
{
    static const char digits[] = "0123456789abcdef";
    for (size_t count = 0; *id != '\0' && count < 32; id++) {
        if (*id == '-')
            continue;
        bytes[count / 2] ^= (uint8_t)((strchr(digits, *id) - digits) << (count % 2 == 0 ? 4 : 0));
        count++;
    }
}

// Each generation's mark cancels out in the next.
void persistent_id_inherit(const char *id, const char *owner, const char *heir,
                           char text[PERSISTENT_ID_BYTES])
{
    uint8_t bytes[16] = {0};
    char mark[PERSISTENT_ID_BYTES];
    add_exclusively(bytes, id);
    persistent_id_derive(owner, "", mark);
    add_exclusively(bytes, mark);
    persistent_id_derive(heir, "", mark);
    add_exclusively(bytes, mark);
    format(bytes, text);
}

void persistent_id_make(char text[PERSISTENT_ID_BYTES])
{
    uint8_t bytes[16];
    arc4random_buf(bytes, sizeof(bytes));
    format(bytes, text);
}

bool persistent_id_parse(const char *typed, char text[PERSISTENT_ID_BYTES])
{
    char parsed[PERSISTENT_ID_BYTES] = "";
    const char *at = typed + strspn(typed, BLANKS);
    for (size_t i = 0; PATTERN[i] != '\0'; i++, at++) {
        if (PATTERN[i] == 'x' ? !isxdigit((unsigned char)*at) : *at != '-')
            return false;
        parsed[i] = (char)tolower((unsigned char)*at);
    }
    if (at[strspn(at, BLANKS)] != '\0')
        return false;
    memcpy(text, parsed, sizeof(parsed));
    return true;
}

// Both parts become names of files.
bool persistent_id_decode(const char *value, size_t length, struct persistent_id *id)
{
    char copy[PERSISTENT_ID_VALUE_BYTES] = "";
    if (length <= PERSISTENT_ID_BYTES || length >= sizeof(copy))
        return false;
    memcpy(copy, value, length);
    const char *first = copy + PERSISTENT_ID_BYTES;
    copy[PERSISTENT_ID_BYTES - 1] = '\0';
    if (!isdigit((unsigned char)*first) || first[strspn(first, "0123456789.-")] != '\0' ||
        !persistent_id_parse(copy, id->text))
        return false;
    text_copy(id->first, sizeof(id->first), first);
    return true;
}

void persistent_id_encode(const struct persistent_id *id, struct text *value)
{
    text_add(value, "%s %s", id->text, id->first);
}

bool persistent_id_is_attribute(const char *name)
{
    return strncmp(name, PERSISTENT_ID_PREFIX, strlen(PERSISTENT_ID_PREFIX)) == 0;
}

// --- files ---------------------------------------------------------------------------------------

// fgetxattr(2) refuses O_PATH descriptors.
struct link {
    char path[32];
};

static struct link link_of(int file)
{
    struct link link;
    struct text path;
    text_init(&path, link.path, sizeof(link.path));
    text_add(&path, "/proc/self/fd/%d", file);
    return link;
}

static int read_attribute(int file, const char *name, struct persistent_id *id)
{
    char value[PERSISTENT_ID_VALUE_BYTES];
    ssize_t length = getxattr(link_of(file).path, name, value, sizeof(value));
    if (length < 0)
        return errno == EOPNOTSUPP || errno == ERANGE ? -ENODATA : -errno;
    return persistent_id_decode(value, (size_t)length, id) ? 0 : -ENODATA;
}

// Another file system has a number in place of the UUID.
static int find_key(int file, uint8_t key[16])
{
    CLEANUP_PATHS struct paths volume = {.count = 0};
    CLEANUP_FREE char *path = realpath(link_of(file).path, NULL);
    struct statfs system;
    if (path == NULL)
        return -errno;
    mount_type_find_volume(path, &volume);
    if (volume.count > 0)
        return run_lock_find(volume.each[0], key) ? 0 : -EOPNOTSUPP;
    if (fstatfs(file, &system) != 0)
        return -errno;
    memset(key, 0, 16);
    memcpy(key, &system.f_fsid, sizeof(system.f_fsid));
    return 0;
}

static int read_native(int file, const uint8_t key[16], struct persistent_id *id)
{
    struct file_identity identity;
    int result = file_identity_read(file, &identity);
    if (result != 0)
        return result;
    if (!file_identity_has_birth(&identity) && !mount_type_is_foreign(link_of(file).path))
        return -EOPNOTSUPP;
    persistent_id_native(key, &identity, id);
    return 0;
}

int persistent_id_read_native(int file, struct persistent_id *id)
{
    uint8_t key[16];
    int result = find_key(file, key);
    return result != 0 ? result : read_native(file, key, id);
}

int persistent_id_read_original(int file, const uint8_t uuid[16], struct persistent_id *id)
{
    TEXT(name, sizeof(PERSISTENT_ID_PREFIX) + PERSISTENT_ID_BYTES);
    int result = read_native(file, uuid, id);
    if (result != 0)
        return result;
    text_add(&name, PERSISTENT_ID_PREFIX "%s", id->text);
    result = read_attribute(file, name.bytes, id);
    return result == -ENODATA ? 0 : result;
}

// Another file system lacks the attribute.
int persistent_id_read(int file, struct persistent_id *id)
{
    uint8_t key[16];
    int result = read_attribute(file, PERSISTENT_ID_NAME, id);
    if (result != -ENODATA)
        return result;
    result = find_key(file, key);
    return result != 0 ? result : persistent_id_read_original(file, key, id);
}

int persistent_id_read_path(const char *path, struct persistent_id *id)
{
    CLEANUP_CLOSE int file = open(path, O_PATH | O_CLOEXEC);
    return file >= 0 ? persistent_id_read(file, id) : -errno;
}

int persistent_id_read_first(int file, struct file_identity *identity)
{
    enum { NANOSECOND_DIGITS = 9, DECIMAL = 10 };
    struct persistent_id id;
    char *birth;
    int result = persistent_id_read(file, &id);
    if (result != 0)
        return result == -EOPNOTSUPP ? file_identity_read(file, identity) : result;
    identity->inode = strtoull(id.first, &birth, DECIMAL);
    if (strlen(birth) < NANOSECOND_DIGITS + 2)
        return -EPROTO;
    char *nanoseconds = birth + strlen(birth) - NANOSECOND_DIGITS;
    identity->born.tv_nsec = strtol(nanoseconds, NULL, DECIMAL);
    *nanoseconds = '\0';
    identity->born.tv_sec = strtoll(birth + 1, NULL, DECIMAL);
    return 0;
}

int persistent_id_give(int file, const struct persistent_id *id)
{
    struct persistent_id native;
    TEXT(name, sizeof(PERSISTENT_ID_PREFIX) + PERSISTENT_ID_BYTES);
    TEXT(value, PERSISTENT_ID_VALUE_BYTES);
    int result = persistent_id_read_native(file, &native);
    if (result != 0)
        return result;
    text_add(&name, PERSISTENT_ID_PREFIX "%s", native.text);
    persistent_id_encode(id, &value);
    return setxattr(link_of(file).path, name.bytes, value.bytes, value.length, 0) == 0 ? 0 : -errno;
}
