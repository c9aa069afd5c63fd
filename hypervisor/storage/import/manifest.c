// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/import/manifest.h"

#include <errno.h>
#include <limits.h>
#include <openssl/evp.h>
#include <string.h>
#include <strings.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/progress.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/import/readers/charset.h"

#define BLANKS " \t"
#define DIGITS "0123456789abcdefABCDEF"

enum { MANIFEST_BYTES_MAX = 1 << 20, READ_BYTES = 1 << 20 };

struct entry {
    const char *name, *digest;
    const EVP_MD *algorithm;
};

// The length of a digest gives its algorithm, also in the lines that sha256sum writes.
static bool parse_line(char *line, struct entry *entry)
{
    const EVP_MD *algorithms[] = {EVP_sha1(), EVP_sha256(), EVP_sha512()};
    char *open = strchr(line, '('), *close = strrchr(line, ')'), *digest = line;
    if (strncasecmp(line, "SHA", strlen("SHA")) == 0 && open != NULL && close > open) {
        *close = '\0';
        entry->name = open + 1;
        digest = close + 1 + strspn(close + 1, BLANKS "=");
    } else {
        entry->name = line + strspn(line, DIGITS);
        entry->name += strspn(entry->name, BLANKS "*");
    }
    size_t length = strspn(digest, DIGITS);
    entry->digest = digest;
    entry->algorithm = NULL;
    for (size_t i = 0; i < sizeof(algorithms) / sizeof(algorithms[0]); i++) {
        if (length == 2 * (size_t)EVP_MD_get_size(algorithms[i]))
            entry->algorithm = algorithms[i];
    }
    return entry->algorithm != NULL && *entry->name != '\0';
}

static int compute(struct vhd_file *file, const EVP_MD *algorithm, struct text *digest)
{
    CLEANUP_FREE char *buffer = memory_new(READ_BYTES);
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    uint8_t bytes[EVP_MAX_MD_SIZE];
    unsigned length = 0;
    struct progress progress;
    progress_init(&progress);
    progress_begin(&progress, "verifying the checksum", "B");
    int result = context != NULL && EVP_DigestInit(context, algorithm) == 1 ? 0 : -ENOMEM;
    for (uint64_t done = 0, count; result == 0 && done < file->size_bytes; done += count) {
        count = file->size_bytes - done < READ_BYTES ? file->size_bytes - done : READ_BYTES;
        result = vhd_file_read(file, done, buffer, count);
        EVP_DigestUpdate(context, buffer, count);
        progress_update(&progress, clock_now_ns(CLOCK_MONOTONIC), done, file->size_bytes);
    }
    if (result == 0)
        EVP_DigestFinal(context, bytes, &length);
    for (unsigned i = 0; i < length; i++)
        text_add(digest, "%02x", bytes[i]);
    progress_clear(&progress);
    EVP_MD_CTX_free(context);
    return result;
}

// Any file may be absent, such as a CD image or a disk that is left out, but not a part of one.
static bool is_chunk_of_present_file(struct source_opener *opener, const struct vhd_file *manifest,
                                     const char *name)
{
    static const char first[] = "000000000";
    const char *dot = strrchr(name, '.');
    struct vhd_file *file = NULL;
    TEXT(first_name, PATH_MAX);
    if (dot == NULL || strlen(dot + 1) != strlen(first) ||
        strspn(dot + 1, "0123456789") != strlen(first))
        return false;
    text_add(&first_name, "%.*s.%s", (int)(dot - name), name, first);
    bool is_present = source_opener_open(opener, manifest, first_name.bytes, &file, NULL) == 0;
    vhd_file_close(file);
    return is_present;
}

static bool verify(struct source_opener *opener, const struct vhd_file *manifest,
                   const struct entry *entry, struct text *why)
{
    struct vhd_file *file = NULL;
    TEXT(digest, 2 * EVP_MAX_MD_SIZE + 1);
    int result = source_opener_open(opener, manifest, entry->name, &file, NULL);
    if (result == -ENOENT && !is_chunk_of_present_file(opener, manifest, entry->name))
        return true;
    if (result == 0) {
        result = compute(file, entry->algorithm, &digest);
        vhd_file_close(file);
    }
    if (result < 0)
        text_fail(why, code_of_errno(result), "%s, which the manifest lists: %s", entry->name,
                  vhd_opener_error_text(result));
    else if (strncasecmp(digest.bytes, entry->digest, digest.length) != 0)
        text_fail(
            why, CODE_SOURCE,
            "%s does not match its checksum in the manifest; copy it again, or remove the .mf "
            "file if the change is intended",
            entry->name);
    else
        return true;
    return false;
}

bool manifest_verify(struct source_opener *opener, struct vhd_file *manifest, struct text *why)
{
    CLEANUP_FREE char *bytes = memory_new(MANIFEST_BYTES_MAX);
    TEXT(ignored, 1); // the failure gets a sentence of its own
    size_t length = manifest->size_bytes;
    bool is_read = length <= MANIFEST_BYTES_MAX &&
                   (length == 0 || vhd_file_read(manifest, 0, bytes, length) == 0);
    CLEANUP_FREE char *text = is_read ? charset_decode(bytes, length, "", &ignored) : NULL;
    if (text == NULL) {
        text_fail(why, CODE_SOURCE, "the manifest is not a text file of at most 1 MiB");
        return false;
    }
    for (char *rest = text; rest != NULL;) {
        struct entry entry;
        char *line = strsep(&rest, "\r\n");
        line += strspn(line, BLANKS);
        if (*line == '\0')
            continue;
        if (!parse_line(line, &entry)) {
            text_fail(why, CODE_SOURCE,
                      "the manifest has a line without a SHA-1, SHA-256 or SHA-512 digest: %.80s",
                      line);
            return false;
        }
        if (!verify(opener, manifest, &entry, why))
            return false;
    }
    return true;
}
