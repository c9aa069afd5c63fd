// SPDX-License-Identifier: Apache-2.0
#include "fs/encryption/host_key.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/draft.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/encryption/secret_tool.h"

#define PLAIN   "plain "
#define CLEVIS  "clevis "
#define PURPOSE "lunfs host key" // part of the format

enum { FILE_BYTES_MAX = 65536, METHOD_BYTES_MAX = 300, CLEVIS_MS = 20000 };
enum { SHA256_DIGITS = 43, SHA1_DIGITS = 27 };

void host_key_derive(struct host_key *key, const unsigned char volume_key[VOLUME_KEY_BYTES])
{
    unsigned char digest[SHA256_DIGEST_LENGTH];
    struct text digits;
    CHECK(HMAC(EVP_sha256(), volume_key, VOLUME_KEY_BYTES, (const unsigned char *)PURPOSE,
               strlen(PURPOSE), digest, NULL) != NULL);
    text_init(&digits, key->digits, sizeof(key->digits));
    for (size_t i = 0; i < sizeof(digest); i++)
        text_add(&digits, "%02x", digest[i]);
    explicit_bzero(digest, sizeof(digest));
}

static bool begins_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

// clevis 19 knows those of SHA-256 and SHA-1, in base64url.
static bool is_thumbprint(const char *text)
{
    size_t length =
        strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_");
    return text[length] == '\0' && (length == SHA256_DIGITS || length == SHA1_DIGITS);
}

// It becomes a mount option in fstab. Without a thumbprint, whoever answers in the server's place
// could later open the host's key.
bool host_key_check_method(const char *method, struct text *why)
{
    const char *mark = strchr(method, '#');
    if (strcmp(method, "file") == 0 || strcmp(method, "tpm") == 0)
        return true;
    if (!(begins_with(method, "http://") || begins_with(method, "https://")) ||
        strlen(method) > METHOD_BYTES_MAX || strpbrk(method, ", \t\r\n\"\\@") != NULL)
        text_add(why,
                 "invalid way to unlock '%.80s': use file, tpm or the URL of a Tang server "
                 "(example: http://tang.example.com#THUMBPRINT)",
                 method);
    else if (mark == NULL || !is_thumbprint(mark + 1))
        text_add(why,
                 "the Tang server's URL '%.80s' needs # and the thumbprint of its key at its end: "
                 "tang-show-keys prints that on the server",
                 method);
    else
        return true;
    return false;
}

// --- reading -------------------------------------------------------------------------------------

// For secret_free; NULL with errno.
static char *read_file(const char *id)
{
    TEXT(path, PATH_MAX);
    text_add(&path, HOST_KEY_FOLDER "/%s.key", id);
    CLEANUP_CLOSE int file = open(path.bytes, O_RDONLY | O_CLOEXEC);
    return file >= 0 ? child_read(file, FILE_BYTES_MAX, NULL) : NULL;
}

static bool decode(struct host_key *key, const char *content, struct text *why)
{
    CLEANUP_SECRET char *revealed = NULL;
    const char *digits = begins_with(content, PLAIN) ? content + strlen(PLAIN) : "";
    if (begins_with(content, CLEVIS)) {
        const struct secret_io io = {
            .input = content + strlen(CLEVIS), .output = &revealed, .limit_ms = CLEVIS_MS};
        if (!secret_tool_run(CHILD_ARGUMENTS("clevis", "decrypt"), io, why))
            return false;
        digits = revealed;
    }
    if (strspn(digits, "0123456789abcdef") != sizeof(key->digits) - 1) {
        text_add(why, "its key in " HOST_KEY_FOLDER " is damaged");
        return false;
    }
    text_copy(key->digits, sizeof(key->digits), digits);
    return true;
}

bool host_key_load(struct host_key *key, const char *id, struct text *why)
{
    CLEANUP_SECRET char *content = read_file(id);
    if (content == NULL && errno == ENOENT)
        text_add(why, "this host has no key for the volume; run 'lunfs encryption unlock' with its "
                      "first LUN and --unlock");
    else if (content == NULL)
        text_add(why, HOST_KEY_FOLDER "/%s.key: %s", id, strerror(errno));
    return content != NULL && decode(key, content, why);
}

const char *host_key_kind(const char *id)
{
    CLEANUP_SECRET char *content = read_file(id);
    if (content == NULL)
        return errno == ENOENT ? NULL : "unreadable";
    return begins_with(content, PLAIN)    ? "file"
           : begins_with(content, CLEVIS) ? "clevis"
                                          : "unreadable";
}

bool host_key_any(void)
{
    return access(HOST_KEY_FOLDER, F_OK) == 0;
}

// --- storing -------------------------------------------------------------------------------------

int host_key_open_folder(struct text *why)
{
    int folder = -1;
    if ((mkdir("/etc/lunfs", 0755) == 0 || errno == EEXIST) &&
        (mkdir(HOST_KEY_FOLDER, S_IRWXU) == 0 || errno == EEXIST))
        folder = open(HOST_KEY_FOLDER, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (folder < 0)
        text_add(why, HOST_KEY_FOLDER ": %s", strerror(errno));
    return folder;
}

static bool seal(const struct host_key *key, const char *method, char **sealed, struct text *why)
{
    CLEANUP_JSON struct json_object *settings = json_object_new_object();
    char url[METHOD_BYTES_MAX + 1], *thumbprint = url;
    bool is_tpm = strcmp(method, "tpm") == 0;
    text_copy(url, sizeof(url), method);
    strsep(&thumbprint, "#");
    if (!is_tpm) {
        json_add_text(settings, "url", url);
        json_add_text(settings, "thp", thumbprint);
    }
    return secret_tool_run(
        CHILD_ARGUMENTS("clevis", "encrypt", is_tpm ? "tpm2" : "tang",
                        json_object_to_json_string(settings)),
        (struct secret_io){.input = key->digits, .output = sealed, .limit_ms = CLEVIS_MS}, why);
}

static bool encode(const struct host_key *key, const char *method, char **content, struct text *why)
{
    CLEANUP_SECRET char *sealed = NULL;
    HOST_KEY(again);
    if (strcmp(method, "file") != 0 && !seal(key, method, &sealed, why))
        return false;
    CHECK(asprintf(content, "%s%s", sealed != NULL ? CLEVIS : PLAIN,
                   sealed != NULL ? sealed : key->digits) > 0);
    if (!decode(&again, *content, why))
        return false;
    if (strcmp(again.digits, key->digits) != 0)
        text_add(why, "clevis returns another key than it was given");
    return strcmp(again.digits, key->digits) == 0;
}

bool host_key_try_method(const struct host_key *key, const char *method, struct text *why)
{
    CLEANUP_SECRET char *content = NULL;
    return host_key_check_method(method, why) && encode(key, method, &content, why);
}

bool host_key_store(const struct host_key *key, const char *id, const char *method,
                    struct text *why)
{
    CLEANUP_SECRET char *content = NULL;
    TEXT(name, NAME_MAX);
    text_add(&name, "%s.key", id);
    if (!host_key_check_method(method, why) || !encode(key, method, &content, why))
        return false;
    CLEANUP_CLOSE int folder = host_key_open_folder(why);
    if (folder < 0)
        return false;
    // The folder may be new, and this is the only key until the recovery key is set.
    if (draft_replace(folder, name.bytes,
                      &(struct draft_content){content, strlen(content), .mode = S_IRUSR}) == 0 &&
        syncfs(folder) == 0)
        return true;
    text_add(why, HOST_KEY_FOLDER "/%s: %s", name.bytes, strerror(errno));
    return false;
}
