// SPDX-License-Identifier: Apache-2.0
// Untrusted XML, through libxml2. A document type is refused, so there are no entities. Elements
// and attributes are found by their local name in any letter case: exporters differ in prefixes and
// name spaces, and some use prefixes that they never declare.
#pragma once

#include <libxml/tree.h>

#include "hypervisor/storage/import/readers/unread.h"

typedef bool xml_reader(const xmlNode *root, struct source_vm *vm, struct text *why);
xml_reader xml_read_ovf, xml_read_domain, xml_read_hyperv;

// All of these take NULL for `node`, and strings are "" if there are none. Strings last as long as
// the document, and have no blanks around them.
const char *xml_name(const xmlNode *node);
bool xml_node_is(const xmlNode *node, const char *name);
// The first child with this name, and the next one after `node`. A NULL `name` matches all.
const xmlNode *xml_node_child(const xmlNode *node, const char *name);
const xmlNode *xml_next(const xmlNode *node, const char *name);
// The first element with this name anywhere below `node`.
const xmlNode *xml_node_find(const xmlNode *node, const char *name);
// What these three return counts as read (unread.h).
const char *xml_text(const xmlNode *node);
const char *xml_child_text(const xmlNode *node, const char *name);
const char *xml_attribute(const xmlNode *node, const char *name);
// Whether the attribute has this value, in any letter case. Only then it counts as read.
bool xml_node_has(const xmlNode *node, const char *name, const char *value);
// Changes the document: the elements in `from` become the first ones in `to`, which has a child.
void xml_move_to_front(const xmlNode *from, const xmlNode *to);

// The element and all in it count as read: it is listed as a whole, or does not apply to the VM.
void xml_node_skip(const xmlNode *node);
bool xml_is_skipped(const xmlNode *node);
// Lists what has not been read in the element, and skips it. Keys begin with `path`, which may be
// empty. The rest is as for unread_list.
void xml_list_unread(struct source_vm *vm, enum unread_format format, const xmlNode *node,
                     const char *path, const char *owner);

#define XML_FOR_EACH(child, parent, name)                                                          \
    for (const xmlNode *child = xml_node_child((parent), (name)); (child) != NULL;                 \
         (child) = xml_next((child), (name)))
