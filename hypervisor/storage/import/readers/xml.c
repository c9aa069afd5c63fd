// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/import/readers/xml.h"

#include <libxml/parser.h>
#include <string.h>
#include <strings.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/import/readers/charset.h"

#define BLANKS " \t\r\n"

// libxml2 leaves `_private` to the application. In elements and attributes it points to one of
// these.
static const char read_mark = 'r', skipped_mark = 's';

// --- navigation ----------------------------------------------------------------------------------

// libxml2 leaves an undeclared prefix in the name.
static const char *local_name(const xmlChar *name)
{
    const char *colon = strrchr((const char *)name, ':');
    return colon != NULL ? colon + 1 : (const char *)name;
}

const char *xml_name(const xmlNode *node)
{
    return node != NULL ? local_name(node->name) : "";
}

bool xml_node_is(const xmlNode *node, const char *name)
{
    return node != NULL && node->type == XML_ELEMENT_NODE &&
           (name == NULL || strcasecmp(xml_name(node), name) == 0);
}

static const xmlNode *first_from(const xmlNode *node, const char *name)
{
    while (node != NULL && !xml_node_is(node, name))
        node = node->next;
    return node;
}

const xmlNode *xml_node_child(const xmlNode *node, const char *name)
{
    return node != NULL ? first_from(node->children, name) : NULL;
}

const xmlNode *xml_next(const xmlNode *node, const char *name)
{
    return node != NULL ? first_from(node->next, name) : NULL;
}

const xmlNode *xml_node_find(const xmlNode *node, const char *name)
{
    const xmlNode *at = xml_node_child(node, NULL);
    while (at != NULL && !xml_node_is(at, name)) {
        const xmlNode *next = xml_node_child(at, NULL);
        for (; next == NULL && at != node; at = at->parent)
            next = xml_next(at, NULL);
        at = next;
    }
    return at;
}

// The first text among these siblings that is not blank. It is trimmed in place.
static const char *trimmed_text(const xmlNode *node)
{
    for (; node != NULL; node = node->next) {
        char *text = node->type == XML_TEXT_NODE ? (char *)node->content : NULL;
        if (text == NULL || text[strspn(text, BLANKS)] == '\0')
            continue;
        for (size_t end = strlen(text); strchr(BLANKS, text[end - 1]) != NULL;)
            text[--end] = '\0';
        return text + strspn(text, BLANKS);
    }
    return "";
}

const char *xml_text(const xmlNode *node)
{
    if (node != NULL && node->_private == NULL)
        ((xmlNode *)node)->_private = (void *)&read_mark;
    return trimmed_text(node != NULL ? node->children : NULL);
}

const char *xml_child_text(const xmlNode *node, const char *name)
{
    return xml_text(xml_node_child(node, name));
}

static xmlAttr *find_attribute(const xmlNode *node, const char *name)
{
    xmlAttr *at = node != NULL ? node->properties : NULL;
    while (at != NULL && strcasecmp(local_name(at->name), name) != 0)
        at = at->next;
    return at;
}

const char *xml_attribute(const xmlNode *node, const char *name)
{
    xmlAttr *attribute = find_attribute(node, name);
    if (attribute == NULL)
        return "";
    attribute->_private = (void *)&read_mark;
    return trimmed_text(attribute->children);
}

bool xml_node_has(const xmlNode *node, const char *name, const char *value)
{
    xmlAttr *attribute = find_attribute(node, name);
    bool has = strcasecmp(trimmed_text(attribute != NULL ? attribute->children : NULL), value) == 0;
    if (has && attribute != NULL)
        attribute->_private = (void *)&read_mark;
    return has;
}

// --- what was not read ---------------------------------------------------------------------------

void xml_node_skip(const xmlNode *node)
{
    if (node != NULL)
        ((xmlNode *)node)->_private = (void *)&skipped_mark;
}

bool xml_is_skipped(const xmlNode *node)
{
    return node == NULL || node->_private == &skipped_mark;
}

// The parsers limit the depth.
void xml_list_unread(struct source_vm *vm, enum unread_format format, const xmlNode *node,
                     const char *path, const char *owner)
{
    if (xml_is_skipped(node))
        return;
    const char *text = trimmed_text(node->children), *slash = *path != '\0' ? "/" : "";
    bool is_flag = node->properties == NULL && xml_node_child(node, NULL) == NULL; // as <readonly/>
    if (node->_private == NULL && *path != '\0' && (*text != '\0' || is_flag))
        unread_list(vm, format, path, text, owner);
    for (const xmlAttr *at = node->properties; at != NULL; at = at->next) {
        TEXT(key, SOURCE_NAME_BYTES);
        text_add(&key, "%s%s@%s", path, slash, local_name(at->name));
        if (at->_private == NULL)
            unread_list(vm, format, key.bytes, trimmed_text(at->children), owner);
    }
    XML_FOR_EACH (child, node, NULL) {
        TEXT(key, SOURCE_NAME_BYTES);
        text_add(&key, "%s%s%s", path, slash, xml_name(child));
        xml_list_unread(vm, format, child, key.bytes, owner);
    }
    xml_node_skip(node);
}

// --- parsing -------------------------------------------------------------------------------------

static void refuse_document_type(void *context, const xmlChar *name, const xmlChar *public_id,
                                 const xmlChar *system_id)
{
    xmlParserCtxt *parser = context;
    (void)name;
    (void)public_id;
    (void)system_id;
    text_add(parser->_private, "it has a document type declaration (DOCTYPE), which could name "
                               "other files; remove it");
    xmlStopParser(parser);
}

static void note_error(xmlParserCtxt *parser, const xmlError *error)
{
    struct text *why = parser->_private;
    if (error->level == XML_ERR_FATAL && error->message != NULL && why->length == 0)
        text_fail(why, CODE_SOURCE, "invalid XML in line %d: %.*s", error->line,
                  (int)strcspn(error->message, "\n"), error->message);
}

// libxml2 2.12 made the error const.
#if LIBXML_VERSION >= 21200
static void on_error(void *context, const xmlError *error)
#else
static void on_error(void *context, xmlError *error)
#endif
{
    note_error(context, error);
}

static void find_encoding(const char *bytes, size_t length, struct text *name)
{
    TEXT(head, 200);
    text_add(&head, "%.*s", length < head.capacity ? (int)length : (int)head.capacity, bytes);
    head.bytes[strcspn(head.bytes, ">")] = '\0';
    const char *at = strstr(head.bytes, "encoding");
    if (at == NULL || strstr(head.bytes, "<?xml") == NULL)
        return;
    at += strlen("encoding");
    at += strspn(at, BLANKS "=\"'");
    text_add(name, "%.*s", (int)strcspn(at, "\"'"), at);
}

static xmlDoc *parse(const char *bytes, size_t length, struct text *why)
{
    TEXT(encoding, 40);
    TEXT(problem, 300);
    find_encoding(bytes, length, &encoding);
    CLEANUP_FREE char *text = charset_decode(bytes, length, encoding.bytes, why);
    xmlParserCtxt *parser = text != NULL ? xmlNewParserCtxt() : NULL;
    if (parser == NULL)
        return NULL;
    parser->_private = &problem;
    parser->sax->internalSubset = refuse_document_type;
    parser->sax->serror = on_error;
    parser->sax->comment = NULL; // so that the text around a comment is one node
    const char *start = text + strspn(text, BLANKS);
    // Without a dictionary no two nodes share the text that trimmed_text changes.
    xmlDoc *document = xmlCtxtReadMemory(parser, start, (int)strlen(start), NULL, "UTF-8",
                                         XML_PARSE_NONET | XML_PARSE_NOCDATA | XML_PARSE_NODICT |
                                             XML_PARSE_IGNORE_ENC);
    xmlFreeParserCtxt(parser);
    if (document != NULL && problem.length == 0)
        return document;
    text_fail(why, CODE_SOURCE, "%s",
              problem.length > 0 ? problem.bytes : "it is empty, or not XML");
    xmlFreeDoc(document);
    return NULL;
}

bool source_read_xml(const char *bytes, size_t length, struct source_vm *vm, struct text *why)
{
    xmlDoc *document = parse(bytes, length, why);
    if (document == NULL)
        return false;
    const xmlNode *root = xmlDocGetRootElement(document);
    xml_reader *reader = xml_node_is(root, "Envelope")        ? xml_read_ovf
                         : xml_node_is(root, "domain")        ? xml_read_domain
                         : xml_node_is(root, "configuration") ? xml_read_hyperv
                                                              : NULL;
    if (reader == NULL)
        text_fail(why, CODE_SOURCE,
                  "its root element is <%.60s>, so it is no OVF descriptor, libvirt domain or "
                  "Hyper-V configuration",
                  xml_name(root));
    bool is_valid = reader != NULL && reader(root, vm, why);
    xmlFreeDoc(document);
    return is_valid;
}

void xml_move_to_front(const xmlNode *from, const xmlNode *to)
{
    xmlNode *first = to->children;
    XML_FOR_EACH (child, from, NULL) {
        if (find_attribute(child, "key") == NULL)
            xml_node_skip(xml_node_child(to, xml_name(child))); // it is overridden
    }
    for (xmlNode *child = from->children, *next; child != NULL; child = next) {
        next = child->next;
        if (child->type == XML_ELEMENT_NODE)
            xmlAddPrevSibling(first, child);
    }
}
