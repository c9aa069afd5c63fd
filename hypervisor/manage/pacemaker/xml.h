// SPDX-License-Identifier: Apache-2.0
// XML as a tree of elements and attributes, which is all that Pacemaker uses. Text and comments are
// dropped. Every function that reads accepts NULL for an element, and then finds nothing.
// libxml2 has such a tree, but would slow every VM's start (docs/reference/performance.md).
#pragma once

#include <stdbool.h>
#include <stdio.h>

struct lh_table;
struct text;

struct xml {
    char *name;
    char **attributes; // name, value, name, value ...
    size_t attribute_count;
    struct xml *parent, *first, *last, *next;
    struct lh_table *by_id; // the children, once xml_child_by_id has been called
    int mark;               // for the owner of the tree; 0 at first
};

// The root, for xml_free. NULL with a sentence in `why`.
struct xml *xml_parse(const char *document, struct text *why);
void xml_free(struct xml *root);

// An attribute's value, or "".
const char *xml_get(const struct xml *element, const char *name);
bool xml_has(const struct xml *element, const char *name, const char *value);
bool xml_is(const struct xml *element, const char *name);
struct xml *xml_child(const struct xml *element, const char *name);
// In constant time. The children's ids must be unique.
struct xml *xml_child_by_id(const struct xml *element, const char *id);
// The element after `element` in document order, as long as that is below `root`.
struct xml *xml_walk(const struct xml *root, const struct xml *element);
// The same, but passes over the children of `element`.
struct xml *xml_skip(const struct xml *root, const struct xml *element);
// The first element below `root` with this name and this value of an attribute.
struct xml *xml_find(const struct xml *root, const char *name, const char *attribute,
                     const char *value);

// A new last child; with a NULL parent, a root. `attributes` are names and values up to a NULL.
struct xml *xml_add(struct xml *parent, const char *name, const char *const *attributes);
#define XML_ATTRIBUTES(...) ((const char *const[]){__VA_ARGS__, NULL})
void xml_set(struct xml *element, const char *name, const char *value);
// A new last child of `parent`, or a root, with all that is below `element`, and with the marks.
struct xml *xml_copy(struct xml *parent, const struct xml *element);
// Takes the element out of its tree and frees it.
void xml_remove(struct xml *element);

void xml_print(const struct xml *root, FILE *out);
// Whether XML can hold this value: valid UTF-8 without control characters.
bool xml_can_hold(const char *value);
