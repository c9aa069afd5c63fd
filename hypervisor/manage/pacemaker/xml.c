// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/pacemaker/xml.h"

#include <expat.h>
#include <json-c/linkhash.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

static char *copy(const char *text)
{
    char *copied = strdup(text);
    CHECK(copied != NULL);
    return copied;
}

// --- reading -------------------------------------------------------------------------------------

static char **find_value(const struct xml *element, const char *name)
{
    for (size_t i = 0; element != NULL && i < element->attribute_count; i++) {
        if (strcmp(element->attributes[2 * i], name) == 0)
            return &element->attributes[2 * i + 1];
    }
    return NULL;
}

const char *xml_get(const struct xml *element, const char *name)
{
    char **value = find_value(element, name);
    return value != NULL ? *value : "";
}

bool xml_has(const struct xml *element, const char *name, const char *value)
{
    return element != NULL && strcmp(xml_get(element, name), value) == 0;
}

bool xml_is(const struct xml *element, const char *name)
{
    return element != NULL && strcmp(element->name, name) == 0;
}

struct xml *xml_child(const struct xml *element, const char *name)
{
    struct xml *child = element != NULL ? element->first : NULL;
    while (child != NULL && !xml_is(child, name))
        child = child->next;
    return child;
}

// The key is the child's own string.
static void index_child(struct xml *child)
{
    char **id = find_value(child, "id");
    if (id != NULL && child->parent->by_id != NULL)
        CHECK(lh_table_insert(child->parent->by_id, *id, child) == 0);
}

static void drop_index(struct xml *element)
{
    if (element == NULL || element->by_id == NULL)
        return;
    lh_table_free(element->by_id);
    element->by_id = NULL;
}

struct xml *xml_child_by_id(const struct xml *element, const char *id)
{
    enum { FIRST_SIZE = 64 };
    void *child = NULL;
    if (element == NULL || element->first == NULL)
        return NULL;
    if (element->by_id == NULL) {
        element->first->parent->by_id = lh_kchar_table_new(FIRST_SIZE, NULL);
        CHECK(element->by_id != NULL);
        for (struct xml *each = element->first; each != NULL; each = each->next)
            index_child(each);
    }
    lh_table_lookup_ex(element->by_id, id, &child);
    return child;
}

struct xml *xml_skip(const struct xml *root, const struct xml *element)
{
    while (element != root && element->next == NULL)
        element = element->parent;
    return element != root ? element->next : NULL;
}

struct xml *xml_walk(const struct xml *root, const struct xml *element)
{
    if (element == NULL)
        return NULL;
    return element->first != NULL ? element->first : xml_skip(root, element);
}

struct xml *xml_find(const struct xml *root, const char *name, const char *attribute,
                     const char *value)
{
    struct xml *element = xml_walk(root, root);
    while (element != NULL && !(xml_is(element, name) && xml_has(element, attribute, value)))
        element = xml_walk(root, element);
    return element;
}

// --- changing ------------------------------------------------------------------------------------

void xml_set(struct xml *element, const char *name, const char *value)
{
    char **place = find_value(element, name), *copied = copy(value);
    if (strcmp(name, "id") == 0)
        drop_index(element->parent);
    if (place == NULL) {
        size_t at = 2 * element->attribute_count++;
        element->attributes = memory_resize((void *)element->attributes, at + 2, sizeof(char *));
        element->attributes[at] = copy(name);
        place = &element->attributes[at + 1];
    } else {
        free(*place);
    }
    *place = copied;
}

struct xml *xml_add(struct xml *parent, const char *name, const char *const *attributes)
{
    struct xml *element = memory_new(sizeof(*element));
    element->name = copy(name);
    for (; attributes != NULL && attributes[0] != NULL; attributes += 2)
        xml_set(element, attributes[0], attributes[1]);
    if (parent != NULL) {
        element->parent = parent;
        index_child(element);
        *(parent->last != NULL ? &parent->last->next : &parent->first) = element;
        parent->last = element;
    }
    return element;
}

static struct xml *copy_element(struct xml *parent, const struct xml *element)
{
    struct xml *copied = xml_add(parent, element->name, NULL);
    for (size_t i = 0; i < element->attribute_count; i++)
        xml_set(copied, element->attributes[2 * i], element->attributes[2 * i + 1]);
    copied->mark = element->mark;
    return copied;
}

struct xml *xml_copy(struct xml *parent, const struct xml *element)
{
    if (element == NULL)
        return NULL;
    struct xml *root = copy_element(parent, element), *copied = root;
    for (const struct xml *from = element, *next; (next = xml_walk(element, from)) != NULL;
         from = next) {
        for (; from != next->parent; from = from->parent)
            copied = copied->parent;
        copied = copy_element(copied, next);
    }
    return root;
}

void xml_free(struct xml *root)
{
    for (struct xml *element = root; element != NULL;) {
        struct xml *child = element->first;
        if (child != NULL) {
            element->first = child->next;
            element = child;
            continue;
        }
        struct xml *parent = element != root ? element->parent : NULL;
        for (size_t i = 0; i < 2 * element->attribute_count; i++)
            free(element->attributes[i]);
        free((void *)element->attributes);
        drop_index(element);
        free(element->name);
        free(element);
        element = parent;
    }
}

void xml_remove(struct xml *element)
{
    struct xml *parent = element->parent, *before = NULL;
    for (struct xml *child = parent->first; child != element; child = child->next)
        before = child;
    *(before != NULL ? &before->next : &parent->first) = element->next;
    if (parent->last == element)
        parent->last = before;
    if (parent->by_id != NULL && xml_child_by_id(parent, xml_get(element, "id")) == element)
        lh_table_delete(parent->by_id, xml_get(element, "id"));
    else
        drop_index(parent);
    xml_free(element);
}

// --- parsing -------------------------------------------------------------------------------------

struct parsing {
    struct xml *root, *open;
};

static void on_start(void *context, const char *name, const char **attributes)
{
    struct parsing *parsing = context;
    parsing->open = xml_add(parsing->open, name, attributes);
    if (parsing->root == NULL)
        parsing->root = parsing->open;
}

static void on_end(void *context, const char *name)
{
    struct parsing *parsing = context;
    (void)name;
    parsing->open = parsing->open->parent;
}

struct xml *xml_parse(const char *document, struct text *why)
{
    struct parsing parsing = {NULL, NULL};
    XML_Parser parser = XML_ParserCreate("UTF-8");
    CHECK(parser != NULL);
    XML_SetUserData(parser, &parsing);
    XML_SetElementHandler(parser, on_start, on_end);
    if (XML_Parse(parser, document, (int)strlen(document), true) != XML_STATUS_OK) {
        text_fail(why, CODE_PACEMAKER_REFUSED, "invalid XML: %s",
                  XML_ErrorString(XML_GetErrorCode(parser)));
        xml_free(parsing.root);
        parsing.root = NULL;
    }
    XML_ParserFree(parser);
    return parsing.root;
}

// --- printing ------------------------------------------------------------------------------------

static void print_start(const struct xml *element, FILE *out)
{
    (void)fprintf(out, "<%s", element->name);
    for (size_t i = 0; i < element->attribute_count; i++) {
        (void)fprintf(out, " %s=\"", element->attributes[2 * i]);
        for (const char *at = element->attributes[2 * i + 1]; *at != '\0'; at++)
            (void)fprintf(out, strchr("<>&\"\t\n\r", *at) != NULL ? "&#%d;" : "%c", *at);
        (void)fputc('"', out);
    }
    (void)fputs(element->first != NULL ? ">" : "/>", out);
}

void xml_print(const struct xml *root, FILE *out)
{
    for (const struct xml *element = root; element != NULL; element = xml_walk(root, element)) {
        print_start(element, out);
        for (const struct xml *ended = element;
             element->first == NULL && ended != root && ended->next == NULL; ended = ended->parent)
            (void)fprintf(out, "</%s>", ended->parent->name);
    }
}

bool xml_can_hold(const char *value)
{
    CLEANUP_FREE char *document = NULL;
    size_t length = 0;
    TEXT(ignored, 1); // a parse error is the answer
    struct xml *element = xml_add(NULL, "a", XML_ATTRIBUTES("b", value));
    FILE *out = open_memstream(&document, &length);
    CHECK(out != NULL);
    xml_print(element, out);
    CHECK(fclose(out) == 0);
    xml_free(element);
    element = xml_parse(document, &ignored);
    bool can = element != NULL && strpbrk(value, "\t\n\r") == NULL;
    xml_free(element);
    return can;
}
