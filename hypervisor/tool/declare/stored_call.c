// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/declare/stored_call.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/storage/cloud_init/user_text.h"

static bool names_file(const struct cli_given *given)
{
    struct stat found;
    const char *name = given->option->name;
    return (strcmp(name, "user-data") == 0 || strcmp(name, "ssh-key") == 0) &&
           strcasecmp(given->value, "none") != 0 && stat(given->value, &found) == 0;
}

static bool add_content(struct json_object *option, const char *file, struct text *why)
{
    struct user_text text;
    if (!user_text_read(&text, file, why))
        return false;
    char *digits = OPENSSL_buf2hexstr((const unsigned char *)text.bytes, (long)text.length);
    json_add_text(option, "content", digits);
    OPENSSL_free(digits);
    free(text.bytes);
    return true;
}

struct json_object *stored_call_make(const struct cli_call *call, struct text *why)
{
    CLEANUP_JSON struct json_object *stored = json_object_new_object();
    CLEANUP_FREE char *directory = getcwd(NULL, 0);
    json_add_text(stored, "directory", directory);
    struct json_object *options = json_add_array(stored, "options");
    for (const struct cli_given *given = call->given; given < call->given + call->given_count;
         given++) {
        if (strcmp(given->option->name, "expect") == 0)
            continue;
        struct json_object *option = json_append_object(options);
        json_add_text(option, "name", given->option->name);
        json_add_text(option, "value", given->value);
        if (names_file(given) && !add_content(option, given->value, why))
            return NULL;
    }
    return json_object_get(stored);
}

static bool make_file(const char *digits, struct text *path, struct text *why)
{
    long length = 0;
    unsigned char *bytes = OPENSSL_hexstr2buf(digits, &length);
    int file = memfd_create("declared", MFD_CLOEXEC);
    bool is_made = file >= 0 && write(file, bytes, (size_t)length) == length;
    OPENSSL_free(bytes);
    text_add(path, "/proc/self/fd/%d", file);
    return is_made || failure(why, CODE_HOST_RESOURCES, "cannot make a file: %s", strerror(errno));
}

// On another host the directory may be missing. A relative path must then name nothing, so the
// child goes to one without files.
bool stored_call_read(struct json_object *stored, struct step *step, struct text *why)
{
    if (chdir(json_text(stored, "directory")) != 0 && chdir("/proc/self/task") != 0)
        return failure(why, code_of_errno(errno), "/proc: %s", strerror(errno));
    for (unsigned i = 0; i < json_count(stored, "options"); i++) {
        struct json_object *option = json_element(stored, "options", i);
        const char *content = json_string(option, "content");
        TEXT(path, PATH_MAX);
        if (content != NULL && !make_file(content, &path, why))
            return false;
        step_add_option(step, json_text(option, "name"),
                        content != NULL ? path.bytes : json_string(option, "value"));
    }
    return true;
}
