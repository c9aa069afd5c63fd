// SPDX-License-Identifier: Apache-2.0
// Makes VMFS 5 and 6 partitions for tests. It shares no definition with the reader, and writes what
// Debian's vmfs-tools need to read the result. It keeps no allocation bitmaps.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define BUILDER_PARTITION_BYTES ((UINT64_C(8) << 30) + (32 << 20))

struct builder_options {
    unsigned version;   // 5 or 6
    bool is_fragmented; // many extents in reverse order, in a chain of tables
    // The partition reads as zeroes where nothing is written.
    void (*write)(void *context, uint64_t offset, const void *from, size_t bytes);
    void *context;
};

enum builder_style {
    BUILDER_THIN,
    BUILDER_LAZY,   // holes get blocks that are to be zeroed, and hold old data
    BUILDER_LARGE,  // likewise, in large file blocks on VMFS 6
    BUILDER_DOUBLE, // thin, with two levels of pointer blocks whatever its size
};

struct builder_content {
    uint64_t bytes;
    enum builder_style style;
    bool is_locked;
    // False for a hole, with `to` unchanged.
    bool (*read)(const void *context, uint64_t offset, void *to, size_t bytes);
    const void *context;
};

enum builder_type { BUILDER_DIRECTORY = 2, BUILDER_FILE, BUILDER_LINK, BUILDER_SYSTEM };

struct builder_entry {
    const char *name;
    enum builder_type type;
    uint32_t address;
};

struct builder *builder_new(const struct builder_options *options);
struct builder_entry builder_add_file(struct builder *builder, const char *name,
                                      const struct builder_content *content);
struct builder_entry builder_add_text(struct builder *builder, const char *name,
                                      enum builder_type type, const char *text);
struct builder_entry builder_add_directory(struct builder *builder, const char *name,
                                           const struct builder_entry *entries, size_t count);
// Writes the root directory, and frees the builder.
void builder_finish(struct builder *builder, const struct builder_entry *entries, size_t count);
