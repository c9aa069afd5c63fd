// SPDX-License-Identifier: Apache-2.0
// A machine's state is a stream of sections: in a file, between hosts, and between the machine's
// process and whoever moves it (docs/internals/live-migration.md has their names and order).
//
//   │ name, 16 │ version │ length │ checksum of the bytes │ of the 28 before │ bytes ...
//
// A head can be read, and trusted, before anything that it speaks of. Whoever cannot go on says a
// section "error": one sentence, a 0, and its error code as le32. A stored stream of release
// 0.2.0 or older has only the sentence.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/endian.h"

struct text;

enum { SECTION_NAME_BYTES = 16, SECTION_VERSION = 1, SECTION_BYTES_MAX = 2 << 20 };

struct section_head_wire {
    char name[SECTION_NAME_BYTES]; // 0   padded with 0, one at least
    le32_t version;                // 16  of this section; later ones than ours are refused
    le32_t length;                 // 20
    le32_t checksum;               // 24  crc32c
    le32_t head_checksum;          // 28
};
_Static_assert(sizeof(struct section_head_wire) == 32, "head of a section");

struct section_stream {
    const char *name; // of the other end, for people
    struct text
        *why;  // has one sentence after the first call that returned false; later ones add none
    int file;  // -1: closed
    int error; // the errno of a read or write that has failed; 0 for the end of the data
    // As read(2) and write(2), which they are unless somebody puts others here.
    ssize_t (*read)(struct section_stream *stream, void *bytes, size_t length);
    ssize_t (*write)(struct section_stream *stream, const void *bytes, size_t length);
    void *context;
    uint32_t version; // of the sections that are put, and the latest that is got
    // The section that was got last, until the next call. A 0 stands behind its bytes.
    struct section_head_wire head;
    uint8_t *bytes;
    size_t length;
};

// `file`, a socket or not, is the stream's. All calls wait for it.
void section_stream_open(struct section_stream *stream, int file, const char *name,
                         struct text *why);
void section_stream_close(struct section_stream *stream); // again, or of zeroes: nothing
// Puts the sentence into `why`, behind the stream's name. False.
bool section_stream_fail(struct section_stream *stream, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

// The same, with an error code.
bool section_stream_refuse(struct section_stream *stream, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

// `bytes` may be the stream's own, of which there are SECTION_BYTES_MAX.
bool section_put(struct section_stream *stream, const char *name, const void *bytes, size_t length);
bool section_say(struct section_stream *stream, const char *name); // one without bytes
bool section_put_number(struct section_stream *stream, const char *name, uint64_t number);
// Tells the other end what `why` says, if it listens.
void section_put_error(struct section_stream *stream);

bool section_head_is_valid(const struct section_head_wire *head);
bool section_get(struct section_stream *stream);
bool section_is(const struct section_stream *stream, const char *name);
bool section_require(struct section_stream *stream, const char *name); // the same, with a `why`
bool section_expect(struct section_stream *stream, const char *name);  // get and require
uint64_t section_number(const struct section_stream *stream);          // 0: it has none
// Puts the one that `from` got last, with its version.
bool section_pass(const struct section_stream *from, struct section_stream *to);
// Gets and passes all up to "end", that one included, but those whose names begin with `left_out`,
// unless NULL.
bool section_pass_all(struct section_stream *from, struct section_stream *to, const char *left_out);
