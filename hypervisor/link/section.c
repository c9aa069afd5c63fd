// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/section.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/crc32c.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

enum { HEAD_BYTES = sizeof(struct section_head_wire) };

// --- streams -------------------------------------------------------------------------------------

static ssize_t read_file(struct section_stream *stream, void *bytes, size_t length)
{
    return read(stream->file, bytes, length);
}

static ssize_t write_file(struct section_stream *stream, const void *bytes, size_t length)
{
    struct iovec all = {(void *)bytes, length};
    ssize_t put =
        sendmsg(stream->file, &(struct msghdr){.msg_iov = &all, .msg_iovlen = 1}, MSG_NOSIGNAL);
    return put < 0 && errno == ENOTSOCK ? write(stream->file, bytes, length) : put;
}

// There is room for a head before the bytes: a section is one write.
void section_stream_open(struct section_stream *stream, int file, const char *name,
                         struct text *why)
{
    uint8_t *room = memory_resize(NULL, HEAD_BYTES + SECTION_BYTES_MAX + 1, 1);
    *stream = (struct section_stream){.name = name,
                                      .why = why,
                                      .file = file,
                                      .read = read_file,
                                      .write = write_file,
                                      .version = SECTION_VERSION,
                                      .bytes = room + HEAD_BYTES};
}

void section_stream_close(struct section_stream *stream)
{
    if (stream->bytes != NULL) {
        free(stream->bytes - HEAD_BYTES);
        close(stream->file);
    }
    stream->bytes = NULL;
    stream->file = -1;
}

__attribute__((format(printf, 3, 0))) static void
describe_failure(struct section_stream *stream, int code, const char *format, va_list arguments)
{
    if (stream->why->length > 0)
        return;
    text_set_code(stream->why, code);
    if (*stream->name != '\0')
        text_add(stream->why, "%s: ", stream->name);
    text_add_arguments(stream->why, format, arguments);
}

bool section_stream_fail(struct section_stream *stream, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    describe_failure(stream, CODE_NONE, format, arguments);
    va_end(arguments);
    return false;
}

bool section_stream_refuse(struct section_stream *stream, int code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    describe_failure(stream, code, format, arguments);
    va_end(arguments);
    return false;
}

static const char *note_trouble(struct section_stream *stream, ssize_t result)
{
    stream->error = result < 0 ? errno : 0;
    return result == 0 ? "unexpected end of data" : errno == EAGAIN ? "timed out" : strerror(errno);
}

static uint32_t checksum_of(const struct section_head_wire *head)
{
    return crc32c(0, head, offsetof(struct section_head_wire, head_checksum));
}

// --- putting -------------------------------------------------------------------------------------

static bool put(struct section_stream *stream, const struct section_head_wire *head,
                const void *bytes)
{
    size_t length = le32_get(head->length), left = HEAD_BYTES + length;
    const uint8_t *next = memcpy(stream->bytes - HEAD_BYTES, head, HEAD_BYTES);
    if (length > 0 && bytes != stream->bytes)
        memcpy(stream->bytes, bytes, length);
    while (left > 0) {
        ssize_t count = TEMP_FAILURE_RETRY(stream->write(stream, next, left));
        if (count <= 0)
            return section_stream_refuse(
                stream,
                count < 0 && (errno == ENOSPC || errno == EDQUOT) ? CODE_VOLUME_FULL : CODE_STREAM,
                "%s, while writing section \"%s\"", note_trouble(stream, count), head->name);
        next += count;
        left -= (size_t)count;
    }
    return true;
}

bool section_put(struct section_stream *stream, const char *name, const void *bytes, size_t length)
{
    struct section_head_wire head = {
        .version = le32_make(stream->version),
        .length = le32_make((uint32_t)length),
        .checksum = le32_make(crc32c(0, bytes, length)),
    };
    CHECK(strlen(name) < sizeof(head.name) && length <= SECTION_BYTES_MAX);
    text_copy(head.name, sizeof(head.name), name);
    head.head_checksum = le32_make(checksum_of(&head));
    return put(stream, &head, bytes);
}

bool section_say(struct section_stream *stream, const char *name)
{
    return section_put(stream, name, "", 0);
}

bool section_put_number(struct section_stream *stream, const char *name, uint64_t number)
{
    le64_t wire = le64_make(number);
    return section_put(stream, name, &wire, sizeof(wire));
}

void section_put_error(struct section_stream *stream)
{
    const struct text *why = stream->why;
    const le32_t code = le32_make((uint32_t)why->code);
    if (stream->bytes == NULL)
        return;
    CHECK(why->length + 1 + sizeof(code) <= SECTION_BYTES_MAX);
    memcpy(stream->bytes, why->bytes, why->length + 1);
    memcpy(stream->bytes + why->length + 1, &code, sizeof(code));
    section_put(stream, "error", stream->bytes, why->length + 1 + sizeof(code));
}

// --- getting -------------------------------------------------------------------------------------

// `where`: of the section whose head the stream has.
static bool refuse(struct section_stream *stream, const char *what, const char *where)
{
    if (stream->head.name[0] == '\0')
        return section_stream_refuse(stream, CODE_STREAM, "%s, before the first section", what);
    return section_stream_refuse(stream, CODE_STREAM, "%s, %s section \"%s\"", what, where,
                                 stream->head.name);
}

static bool read_all(struct section_stream *stream, void *bytes, size_t length, const char *where)
{
    for (size_t done = 0; done < length;) {
        ssize_t count =
            TEMP_FAILURE_RETRY(stream->read(stream, (uint8_t *)bytes + done, length - done));
        if (count <= 0)
            return refuse(stream, note_trouble(stream, count), where);
        done += (size_t)count;
    }
    return true;
}

static int code_of_error(const struct section_stream *stream)
{
    size_t offset = strlen((const char *)stream->bytes) + 1;
    le32_t code;
    if (stream->length < offset + sizeof(code))
        return CODE_NONE;
    memcpy(&code, stream->bytes + offset, sizeof(code));
    return code_of_number(le32_get(code), CODE_NONE);
}

bool section_head_is_valid(const struct section_head_wire *head)
{
    return head->name[SECTION_NAME_BYTES - 1] == '\0' &&
           le32_get(head->length) <= SECTION_BYTES_MAX &&
           le32_get(head->head_checksum) == checksum_of(head);
}

bool section_get(struct section_stream *stream)
{
    struct section_head_wire head;
    if (!read_all(stream, &head, sizeof(head), "after"))
        return false;
    if (!section_head_is_valid(&head))
        return refuse(stream, "the data is damaged", "after");
    stream->head = head;
    stream->length = le32_get(head.length);
    if (le32_get(head.version) > stream->version) {
        text_set_code(stream->why, CODE_OTHER_RELEASE);
        return refuse(stream, "written by a newer lunvm (upgrade lunvm on this host)", "in");
    }
    if (!read_all(stream, stream->bytes, stream->length, "in"))
        return false;
    stream->bytes[stream->length] = '\0';
    if (le32_get(head.checksum) != crc32c(0, stream->bytes, stream->length))
        return refuse(stream, "the data is damaged", "in");
    return !section_is(stream, "error") ||
           section_stream_refuse(stream, code_of_error(stream), "%s", (const char *)stream->bytes);
}

bool section_is(const struct section_stream *stream, const char *name)
{
    return strcmp(stream->head.name, name) == 0;
}

bool section_require(struct section_stream *stream, const char *name)
{
    return section_is(stream, name) ||
           section_stream_refuse(stream, CODE_STREAM,
                                 "found section \"%s\" where \"%s\" was expected",
                                 stream->head.name, name);
}

bool section_expect(struct section_stream *stream, const char *name)
{
    return section_get(stream) && section_require(stream, name);
}

uint64_t section_number(const struct section_stream *stream)
{
    le64_t wire = le64_make(0);
    if (stream->length == sizeof(wire))
        memcpy(&wire, stream->bytes, sizeof(wire));
    return le64_get(wire);
}

bool section_pass(const struct section_stream *from, struct section_stream *to)
{
    return put(to, &from->head, from->bytes);
}

bool section_pass_all(struct section_stream *from, struct section_stream *to, const char *left_out)
{
    do {
        if (!section_get(from))
            return false;
        bool is_left_out =
            left_out != NULL && strncmp(from->head.name, left_out, strlen(left_out)) == 0;
        if (!is_left_out && !section_pass(from, to))
            return false;
    } while (!section_is(from, "end"));
    return true;
}
