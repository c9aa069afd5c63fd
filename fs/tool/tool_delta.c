// SPDX-License-Identifier: Apache-2.0
// lunfs delta: the difference between two files of a volume as a stream, found from their extents.
//
//   header, then records; DATA is followed by its bytes, and END closes the stream
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/endian.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/changes.h"

#define MAGIC "lunfsdl1" // the digit is the version

enum { DATA_BYTES_MAX = 1 << 20 };
enum kind { KIND_SIZE = 1, KIND_DATA, KIND_ZEROES, KIND_END };

// KIND_SIZE comes first, and has the file's size as its length.
struct record {
    le64_t offset, length;
    le32_t kind;
    le32_t checksum; // CRC-32C of the previous record's checksum, the members above, and the data
};
_Static_assert(sizeof(struct record) == 24, "stored size");

struct delta {
    const char *name;
    int file;
    uint64_t size_bytes;
    uint32_t checksum; // of the last record
    char *data;        // DATA_BYTES_MAX
};

static bool fail(const char *name, const char *cause)
{
    tool_fail(0, "%s: %s", name, cause);
    return false;
}

static uint32_t sum(const struct delta *delta, const struct record *record)
{
    uint32_t checksum = crc32c(delta->checksum, record, offsetof(struct record, checksum));
    bool has_data = le32_get(record->kind) == KIND_DATA;
    return crc32c(checksum, delta->data, has_data ? le64_get(record->length) : 0);
}

// --- sending -------------------------------------------------------------------------------------

static bool send_bytes(const void *bytes, size_t count)
{
    return fwrite(bytes, 1, count, stdout) == count || fail("standard output", strerror(errno));
}

static bool send_record(struct delta *delta, enum kind kind, uint64_t offset, uint64_t length)
{
    struct record record = {le64_make(offset), le64_make(length), le32_make(kind), le32_make(0)};
    delta->checksum = sum(delta, &record);
    record.checksum = le32_make(delta->checksum);
    return send_bytes(&record, sizeof(record)) &&
           send_bytes(delta->data, kind == KIND_DATA ? length : 0);
}

static bool send_data(struct delta *delta, uint64_t offset, uint64_t length)
{
    ssize_t count = pread(delta->file, delta->data, length, (off_t)offset);
    if (count != (ssize_t)length)
        return fail(delta->name, count < 0 ? strerror(errno) : "it was truncated meanwhile");
    return send_record(delta, memory_is_zero(delta->data, length) ? KIND_ZEROES : KIND_DATA, offset,
                       length);
}

static bool send_changes(struct delta *delta, const struct changes *changes)
{
    bool is_sent =
        send_bytes(MAGIC, strlen(MAGIC)) && send_record(delta, KIND_SIZE, 0, delta->size_bytes);
    for (uint64_t offset = 0, length; is_sent && offset < delta->size_bytes; offset += length) {
        length = delta->size_bytes - offset;
        enum change change = changes_find(changes, offset, &length);
        if (change == CHANGE_TO_DATA) {
            length = length < DATA_BYTES_MAX ? length : DATA_BYTES_MAX;
            is_sent = send_data(delta, offset, length);
        } else if (change == CHANGE_TO_ZEROES) {
            is_sent = send_record(delta, KIND_ZEROES, offset, length);
        }
    }
    return is_sent && send_record(delta, KIND_END, 0, 0) &&
           (fflush(stdout) == 0 || fail("standard output", strerror(errno)));
}

static bool send_delta(struct delta *delta, const char *base)
{
    struct stat file, other;
    struct changes changes;
    TEXT(why, PATH_MAX + 100);
    if (fstat(delta->file, &file) != 0)
        return fail(delta->name, strerror(errno));
    if (base != NULL && stat(base, &other) != 0)
        return fail(base, strerror(errno));
    if (base != NULL && other.st_dev != file.st_dev)
        return fail(base, "it is not on the same volume as the file");
    delta->size_bytes = (uint64_t)file.st_size;
    bool is_known = changes_init(&changes, base, delta->name, &why);
    if (!is_known)
        tool_fail(0, "%s", why.bytes);
    bool is_sent = is_known && send_changes(delta, &changes);
    changes_deinit(&changes);
    return is_sent;
}

// --- applying ------------------------------------------------------------------------------------

// Reads no further than asked, so that another delta can follow in the same stream.
static bool receive_bytes(void *bytes, size_t count)
{
    for (size_t done = 0; done < count;) {
        ssize_t got = TEMP_FAILURE_RETRY(read(STDIN_FILENO, (char *)bytes + done, count - done));
        if (got <= 0)
            return fail("standard input", got < 0 ? strerror(errno) : "the delta is cut short");
        done += (size_t)got;
    }
    return true;
}

static bool receive_record(struct delta *delta, struct record *record)
{
    if (!receive_bytes(record, sizeof(*record)))
        return false;
    uint64_t data_bytes = le32_get(record->kind) == KIND_DATA ? le64_get(record->length) : 0;
    if (data_bytes > DATA_BYTES_MAX)
        return fail("standard input", "the delta is damaged");
    if (!receive_bytes(delta->data, data_bytes))
        return false;
    delta->checksum = sum(delta, record);
    return delta->checksum == le32_get(record->checksum) ||
           fail("standard input", "the delta is damaged");
}

static bool write_data(const struct delta *delta, uint64_t offset, size_t length)
{
    for (size_t done = 0; done < length;) {
        ssize_t count =
            pwrite(delta->file, delta->data + done, length - done, (off_t)(offset + done));
        if (count <= 0)
            return false;
        done += (size_t)count;
    }
    return true;
}

static bool apply_record(struct delta *delta, const struct record *record)
{
    uint64_t offset = le64_get(record->offset), length = le64_get(record->length);
    uint32_t kind = le32_get(record->kind);
    bool is_done;
    if (kind == KIND_SIZE && length <= INT64_MAX)
        delta->size_bytes = length;
    if (kind < KIND_SIZE || kind > KIND_END || offset > delta->size_bytes ||
        length > delta->size_bytes - offset)
        return fail("standard input", "the delta has an invalid record");
    if (kind == KIND_SIZE)
        is_done = ftruncate(delta->file, (off_t)length) == 0;
    else if (kind == KIND_DATA)
        is_done = write_data(delta, offset, length);
    else if (kind == KIND_ZEROES)
        is_done = fallocate(delta->file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)offset,
                            (off_t)length) == 0;
    else
        is_done = fsync(delta->file) == 0;
    return is_done || fail(delta->name, strerror(errno));
}

static bool apply_delta(struct delta *delta)
{
    char magic[sizeof(MAGIC) - 1];
    struct record record;
    if (!receive_bytes(magic, sizeof(magic)))
        return false;
    if (memcmp(magic, MAGIC, sizeof(magic)) != 0)
        return fail("standard input", "not a delta of this version of lunfs");
    do {
        if (!receive_record(delta, &record) || !apply_record(delta, &record))
            return false;
    } while (le32_get(record.kind) != KIND_END);
    return true;
}

// --- command line --------------------------------------------------------------------------------

enum action { SEND, APPLY };

static int run_delta(const struct cli_call *call)
{
    bool sends = call->command->id == SEND;
    if (isatty(sends ? STDOUT_FILENO : STDIN_FILENO))
        return cli_refuse(call, "a delta is binary: redirect standard %s",
                          sends ? "output" : "input");
    CLEANUP_FREE char *data = memory_new(DATA_BYTES_MAX);
    CLEANUP_CLOSE int file = path_named_open(call->operands[0], sends ? O_RDONLY : O_WRONLY, 0);
    struct delta delta = {.name = call->operands[0], .file = file, .data = data};
    if (file < 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", delta.name, path_beneath_error_text(file));
    bool is_done = sends ? send_delta(&delta, cli_value(call, "base")) : apply_delta(&delta);
    return is_done ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

static const struct cli_option send_options[] = {
    {.name = "base", .value = "FILE", .help = "The earlier state (default: an empty file)"},
    {0},
};

static const struct cli_command send_command = {
    .name = "send",
    .operands = "FILE",
    .summary = "Write what a file does not share with another to standard output",
    .examples = "lunfs delta send /vm/tuesday.raw --base /vm/monday.raw > /backup/tuesday\n",
    .options = {send_options},
    .run = run_delta,
    .id = SEND,
};

static const struct cli_command apply_command = {
    .name = "apply",
    .operands = "FILE",
    .summary = "Change a copy of the earlier state by the delta on standard input",
    .examples = "lunfs delta apply /vm/copy.raw < /backup/tuesday\n",
    .run = run_delta,
    .id = APPLY,
};

const struct cli_command tool_delta_command = {
    .name = "delta",
    .summary = "Stream the difference between two clones",
    .subcommands = CLI_COMMANDS(&send_command, &apply_command),
};
