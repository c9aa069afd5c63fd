// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/vmfs/copy.h"

#include <errno.h>
#include <openssl/evp.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/progress.h"
#include "base/memory.h"
#include "hypervisor/storage/vmfs/private.h"

enum { CHUNK_BYTES = 4 << 20, HOLE_BYTES = 64 << 10 };
#define HEARTBEAT_CHECK_NS UINT64_C(3000000000)

struct copy {
    struct vmfs_file *file;
    int descriptor;
    EVP_MD_CTX *digest; // or NULL
    struct progress progress;
    uint64_t checked_ns;
};

static bool fail_to_write(const struct copy *copy)
{
    return vmfs_fail(copy->file->vmfs, "cannot write the copy: %s", strerror(errno));
}

static bool write_range(const struct copy *copy, uint64_t offset, const uint8_t *from, size_t bytes)
{
    for (size_t done = 0; done < bytes;) {
        ssize_t part = pwrite(copy->descriptor, from + done, bytes - done, (off_t)(offset + done));
        if (part < 0 && errno != EINTR)
            return fail_to_write(copy);
        done += part < 0 ? 0 : (size_t)part;
    }
    return true;
}

static bool write_sparsely(const struct copy *copy, uint64_t offset, const uint8_t *from,
                           size_t bytes)
{
    size_t start = 0;
    for (size_t at = 0, part; at < bytes; at += part) {
        part = vmfs_min(bytes - at, HOLE_BYTES);
        if (!memory_is_zero(from + at, part))
            continue;
        if (!write_range(copy, offset + start, from + start, at - start))
            return false;
        start = at + part;
    }
    return write_range(copy, offset + start, from + start, bytes - start);
}

// A copy can take hours, which would be wasted once a host has mounted the datastore.
static bool report_progress(struct copy *copy, uint64_t done_bytes)
{
    uint64_t now = clock_now_ns(CLOCK_MONOTONIC);
    progress_update(&copy->progress, now, done_bytes, copy->file->bytes);
    if (now - copy->checked_ns < HEARTBEAT_CHECK_NS)
        return true;
    copy->checked_ns = now;
    return vmfs_heartbeats_verify_unchanged(copy->file->vmfs);
}

static bool copy_content(struct copy *copy)
{
    struct vmfs_file *file = copy->file;
    CLEANUP_FREE uint8_t *data = memory_new(CHUNK_BYTES);
    CLEANUP_FREE uint8_t *zeroes = memory_new(CHUNK_BYTES);
    if (ftruncate(copy->descriptor, (off_t)file->bytes) != 0)
        return fail_to_write(copy);
    for (uint64_t offset = 0, bytes; offset < file->bytes; offset += bytes) {
        bool is_data;
        if (!vmfs_file_probe(file, offset, vmfs_min(file->bytes - offset, CHUNK_BYTES), &is_data,
                             &bytes))
            return false;
        if (is_data && (!vmfs_file_read(file, offset, data, bytes) ||
                        !write_sparsely(copy, offset, data, bytes)))
            return false;
        if (copy->digest != NULL &&
            EVP_DigestUpdate(copy->digest, is_data ? data : zeroes, bytes) != 1)
            return vmfs_fail(file->vmfs, "OpenSSL cannot compute the checksum");
        if (!report_progress(copy, offset + bytes))
            return false;
    }
    return true;
}

static bool begin_checksum(struct copy *copy, const char *algorithm)
{
    if (algorithm == NULL)
        return true;
    copy->digest = EVP_MD_CTX_new();
    return (copy->digest != NULL &&
            EVP_DigestInit(copy->digest, EVP_get_digestbyname(algorithm)) == 1) ||
           vmfs_fail(copy->file->vmfs, "OpenSSL does not offer the checksum %s", algorithm);
}

static bool end_checksum(const struct copy *copy, char checksum[VMFS_CHECKSUM_TEXT_BYTES])
{
    uint8_t sum[EVP_MAX_MD_SIZE];
    unsigned length = 0;
    if (copy->digest != NULL && EVP_DigestFinal(copy->digest, sum, &length) != 1)
        return vmfs_fail(copy->file->vmfs, "OpenSSL cannot compute the checksum");
    checksum[0] = '\0';
    for (size_t i = 0; i < length; i++)
        snprintf(checksum + 2 * i, 3, "%02x", sum[i]);
    return true;
}

bool vmfs_copy(struct vmfs *vmfs, const char *path, int descriptor, const char *algorithm,
               char checksum[VMFS_CHECKSUM_TEXT_BYTES])
{
    CLEANUP_VMFS_FILE struct vmfs_file *file = vmfs_file_open(vmfs, path);
    struct copy copy = {
        .file = file, .descriptor = descriptor, .checked_ns = clock_now_ns(CLOCK_MONOTONIC)};
    const char *slash = strrchr(path, '/');
    uint64_t data_bytes;
    if (file == NULL)
        return false;
    progress_init(&copy.progress);
    progress_begin(&copy.progress, slash == NULL ? path : slash + 1, "bytes");
    bool is_copied = vmfs_file_verify(file, &data_bytes) && begin_checksum(&copy, algorithm) &&
                     copy_content(&copy) && end_checksum(&copy, checksum);
    progress_clear(&copy.progress);
    EVP_MD_CTX_free(copy.digest);
    // Also after a failure, of which a host at work would be the cause.
    return vmfs_heartbeats_verify_unchanged(vmfs) && (is_copied || vmfs_fail_in(vmfs, path));
}
