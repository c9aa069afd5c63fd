// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/import/gzip_check.h"

#include <string.h>

#define MAGIC "\x1f\x8b"

enum { GZIP_WINDOW_BITS = 16 + MAX_WBITS, SCRAP_BYTES = 32 << 10 };

void gzip_check_add(struct gzip_check *check, const char *bytes, size_t length)
{
    z_stream *stream = &check->stream;
    Bytef scrap[SCRAP_BYTES];
    if (check->state == GZIP_AT_START) {
        if (length < strlen(MAGIC) || memcmp(bytes, MAGIC, strlen(MAGIC)) != 0)
            check->state = GZIP_DONE;
        else if (inflateInit2(stream, GZIP_WINDOW_BITS) == Z_OK)
            check->state = GZIP_IN_MEMBER;
        else
            check->state = GZIP_DAMAGED;
    }
    stream->next_in = (const Bytef *)bytes;
    stream->avail_in = (uInt)length;
    while (stream->avail_in > 0 && gzip_check_wants_more(check)) {
        if (check->state == GZIP_AFTER_MEMBER && *stream->next_in != (Bytef)MAGIC[0]) {
            check->state = GZIP_DONE;
            break;
        }
        stream->next_out = scrap;
        stream->avail_out = sizeof(scrap);
        int result = inflate(stream, Z_NO_FLUSH);
        if (result == Z_STREAM_END && inflateReset(stream) == Z_OK)
            check->state = GZIP_AFTER_MEMBER;
        else
            check->state = result == Z_OK ? GZIP_IN_MEMBER : GZIP_DAMAGED;
    }
    stream->next_out = NULL;
}

bool gzip_check_wants_more(const struct gzip_check *check)
{
    return check->state == GZIP_IN_MEMBER || check->state == GZIP_AFTER_MEMBER;
}

bool gzip_check_has_passed(const struct gzip_check *check)
{
    return check->state != GZIP_IN_MEMBER && check->state != GZIP_DAMAGED;
}
