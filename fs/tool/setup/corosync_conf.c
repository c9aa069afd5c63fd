// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/corosync_conf.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/text.h"

#define MARK "# Written by lunfs cluster."

// Comments in the node list. corosync would put any other new key into its map.
#define CHANGE_NOTE  "# lunfs: change "
#define REMOVED_NOTE "# lunfs: removed "
#define SPARE_NOTE   "# lunfs: spare link "

// two_node implies wait_for_all (rule 26). Left implicit, corosync switches both at a reload, and
// keeps its quorum; an explicit wait_for_all would need a restart.
#define TWO_NODE_LINE "    two_node: 1\n"

// A host that reloads slowly cannot read the first packets with a new key. The others give up the
// old key after two rotations of the token, and by default it asks again only after five (rule
// 147).
#define RETRANSMIT_LINE "    miss_count_const: 1\n"

// --- writing ---------------------------------------------------------------------------------

static void add_node(const struct node_entry *node, struct text *out)
{
    text_add(out, "    node {\n        name: %s\n        nodeid: %u\n", node->name, node->id);
    for (unsigned link = 0; link < node->link_count; link++) {
        if (node->addresses[link][0] != '\0')
            text_add(out, "        ring%u_addr: %s\n", link, node->addresses[link]);
    }
    text_add(out, "%s    }\n", node->other_lines);
}

void corosync_conf_add_nodes(const struct node_list *list, struct text *out)
{
    text_add(out, "nodelist {\n%s", list->other_lines);
    if (list->change > 0)
        text_add(out, "    " CHANGE_NOTE "%u\n", list->change);
    for (unsigned i = 0; i < list->removed_count; i++)
        text_add(out, "    " REMOVED_NOTE "%u %s\n", list->removed[i].id, list->removed[i].name);
    if (list->spare.is_used)
        text_add(out, "    " SPARE_NOTE "%u for %u\n", list->spare.number, list->spare.replaced);
    for (unsigned i = 0; i < list->count; i++)
        add_node(&list->nodes[i], out);
    text_add(out, "}\n");
}

void corosync_conf_generate(const char *cluster_name, const struct node_list *list,
                            struct text *out)
{
    text_add(out,
             MARK " Keep this file the same on all hosts.\n"
                  "totem {\n    version: 2\n    cluster_name: %s\n    transport: knet\n"
                  "    crypto_cipher: aes256\n    crypto_hash: sha256\n" RETRANSMIT_LINE "}\n"
                  "logging {\n    to_syslog: yes\n}\n"
                  "quorum {\n    provider: corosync_votequorum\n%s}\n",
             cluster_name, list->count == 2 ? TWO_NODE_LINE : "");
    corosync_conf_add_nodes(list, out);
}

bool corosync_conf_replace_nodes(const char *text, const struct corosync_conf *conf,
                                 const struct node_list *list, struct text *out)
{
    if (conf->nodelist_begin == 0 || conf->quorum_end == 0 || conf->totem_end == 0)
        return false;
    for (size_t at = 0, length; text[at] != '\0'; at += length) {
        length = strcspn(text + at, "\n");
        length += text[at + length] == '\n';
        if (at == conf->nodelist_begin)
            corosync_conf_add_nodes(list, out);
        if (at == conf->quorum_end && list->count == 2 && !conf->breaks_ties)
            text_add(out, TWO_NODE_LINE);
        if (at == conf->totem_end)
            text_add(out, RETRANSMIT_LINE);
        if ((at < conf->nodelist_begin || at > conf->nodelist_end) &&
            (at == 0 || (at != conf->two_node_line && at != conf->retransmit_line)))
            text_add(out, "%.*s", (int)length, text + at);
    }
    return !out->truncated;
}

// --- reading ---------------------------------------------------------------------------------

struct parser {
    struct corosync_conf *conf;
    char section[256]; // "/nodelist/node"
    size_t offset;     // of the line
    bool has_content, is_malformed;
};

static char *trim(char *string)
{
    size_t length = strlen(string);
    while (length > 0 && isspace((unsigned char)string[length - 1]))
        string[--length] = '\0';
    return string + strspn(string, " \t");
}

static bool is_in(const struct parser *parser, const char *section)
{
    return strcmp(parser->section, section) == 0;
}

static bool is_within(const struct parser *parser, const char *section)
{
    return strncmp(parser->section, section, strlen(section)) == 0;
}

static void open_section(struct parser *parser, const char *name)
{
    struct node_list *list = &parser->conf->list;
    size_t length = strlen(parser->section);
    struct text rest;
    text_init(&rest, parser->section + length, sizeof(parser->section) - length);
    text_add(&rest, "/%s", name);
    bool is_node = is_in(parser, "/nodelist/node");
    if (rest.truncated || (is_node && list->count == NODE_LIST_MAX))
        parser->is_malformed = true;
    else if (is_node)
        list->count++;
    else if (is_in(parser, "/nodelist") && parser->conf->nodelist_end == 0)
        parser->conf->nodelist_begin = parser->offset;
    else if (is_within(parser, "/nodelist"))
        parser->conf->obstacle = "a further section of nodelist";
    parser->conf->breaks_ties |= is_in(parser, "/quorum/device");
}

static void close_section(struct parser *parser)
{
    char *slash = strrchr(parser->section, '/');
    if (is_in(parser, "/nodelist"))
        parser->conf->nodelist_end = parser->offset;
    if (is_in(parser, "/quorum"))
        parser->conf->quorum_end = parser->offset;
    if (is_in(parser, "/totem"))
        parser->conf->totem_end = parser->offset;
    if (slash != NULL)
        *slash = '\0';
    else
        parser->is_malformed = true;
}

static void keep(struct parser *parser, char *kept, size_t capacity, const char *text)
{
    size_t length = strlen(kept);
    if (length + strlen(text) >= capacity)
        parser->conf->obstacle = "an overlong entry in nodelist";
    text_copy(kept + length, capacity - length, text);
}

static void keep_line(struct parser *parser, const char *line)
{
    struct node_list *list = &parser->conf->list;
    bool is_node = is_in(parser, "/nodelist/node");
    TEXT(text, sizeof(list->other_lines));
    text_add(&text, "%*s%s\n", is_node ? 8 : 4, "", line);
    if (is_node)
        keep(parser, list->nodes[list->count - 1].other_lines, sizeof(list->nodes->other_lines),
             text.bytes);
    else
        keep(parser, list->other_lines, sizeof(list->other_lines), text.bytes);
}

// False if it is none of ours.
static bool take_node_value(struct parser *parser, const char *key, const char *value)
{
    struct node_entry *node = &parser->conf->list.nodes[parser->conf->list.count - 1];
    char *place = strcmp(key, "name") == 0 ? node->name : NULL;
    if (strcmp(key, "nodeid") == 0) {
        node->id = (uint32_t)strtoul(value, NULL, 10);
        return true;
    }
    for (unsigned link = 0; link < NODE_LINKS_MAX; link++) {
        TEXT(wanted, 16);
        text_add(&wanted, "ring%u_addr", link);
        if (strcmp(key, wanted.bytes) != 0)
            continue;
        place = node->addresses[link];
        node->link_count = link >= node->link_count ? link + 1 : node->link_count;
    }
    if (place == NULL)
        return false;
    place[0] = '\0';
    keep(parser, place, place == node->name ? NODE_NAME_BYTES : INET6_ADDRSTRLEN, value);
    return true;
}

static void take_value(struct parser *parser, const char *key, const char *value)
{
    struct corosync_conf *conf = parser->conf;
    TEXT(line, 2048);
    text_add(&line, "%s: %s", key, value);
    if (is_in(parser, "/quorum") && strcmp(key, "two_node") == 0)
        conf->two_node_line = parser->offset;
    else if (is_in(parser, "/totem") && strcmp(key, "miss_count_const") == 0)
        conf->retransmit_line = parser->offset;
    else if (is_within(parser, "/totem") || is_within(parser, "/quorum"))
        conf->shared_settings += crc32c(0, line.bytes, line.length); // in any order
    else if (is_within(parser, "/nodelist") &&
             !(is_in(parser, "/nodelist/node") && take_node_value(parser, key, value)))
        keep_line(parser, line.bytes);
    if (is_in(parser, "/totem") && strcmp(key, "cluster_name") == 0)
        text_copy(conf->cluster_name, sizeof(conf->cluster_name), value);
    if (is_in(parser, "/totem") && (strcmp(key, "key") == 0 || strcmp(key, "keyfile") == 0))
        conf->obstacle = "totem.key or totem.keyfile";
    if (is_in(parser, "/quorum") && strcmp(key, "expected_votes") == 0)
        conf->obstacle = "quorum.expected_votes";
    if (is_in(parser, "/quorum") && strcmp(key, "auto_tie_breaker") == 0)
        conf->breaks_ties |= strcmp(value, "0") != 0;
}

// The number after `prefix` at `*text`, which then points behind it; -1 if there is none.
static long take_number(const char **text, const char *prefix)
{
    size_t length = strlen(prefix);
    char *end;
    if (strncmp(*text, prefix, length) != 0 || !isdigit((unsigned char)(*text)[length]))
        return -1;
    long number = strtol(*text + length, &end, 10);
    *text = end;
    return number;
}

static void take_note(struct parser *parser, const char *line)
{
    struct node_list *list = &parser->conf->list;
    const char *rest = line;
    long change = take_number(&rest, CHANGE_NOTE), removed = take_number(&rest, REMOVED_NOTE);
    long spare = take_number(&rest, SPARE_NOTE), replaced = take_number(&rest, " for ");
    if (change >= 0) {
        list->change = (uint32_t)change;
    } else if (removed >= 0 && *rest == ' ' && list->removed_count < NODE_LIST_MAX) {
        list->removed[list->removed_count].id = (uint32_t)removed;
        text_copy(list->removed[list->removed_count++].name, NODE_NAME_BYTES, rest + 1);
    } else if (replaced >= 0 && replaced < spare && spare < NODE_LINKS_MAX) {
        list->spare = (struct spare_link){true, (unsigned)spare, (unsigned)replaced};
    } else {
        keep_line(parser, line);
    }
}

// A line is a comment, "name {", "key: value" or "}".
static void take_line(struct parser *parser, char *line)
{
    if (line[0] == '#' && is_within(parser, "/nodelist"))
        take_note(parser, line);
    if (line[0] == '\0' || line[0] == '#')
        return;
    parser->has_content = true;
    char *separator = line + strcspn(line, "{:");
    char kind = *separator;
    *separator = '\0';
    if (kind == '{')
        open_section(parser, trim(line));
    else if (kind == ':')
        take_value(parser, trim(line), trim(separator + 1));
    else if (strcmp(line, "}") == 0)
        close_section(parser);
    else
        parser->is_malformed = true;
}

static bool is_stock(const struct corosync_conf *conf)
{
    const struct node_entry *node = &conf->list.nodes[0];
    return strcmp(conf->cluster_name, COROSYNC_STOCK_NAME) == 0 && conf->list.count == 1 &&
           node->link_count == 1 && strcmp(node->addresses[0], "127.0.0.1") == 0;
}

void corosync_conf_parse(const char *text, struct corosync_conf *conf)
{
    struct parser parser = {.conf = conf};
    memset(conf, 0, sizeof(*conf));
    while (text[parser.offset] != '\0' && !parser.is_malformed) {
        TEXT(line, 1024);
        size_t length = strcspn(text + parser.offset, "\n");
        text_add(&line, "%.*s", (int)length, text + parser.offset);
        take_line(&parser, trim(line.bytes));
        parser.offset += length + (text[parser.offset + length] == '\n');
    }
    bool is_understood = !parser.is_malformed && is_in(&parser, "");
    if (is_understood && (!parser.has_content || is_stock(conf)))
        conf->origin = COROSYNC_NONE;
    else if (is_understood && strncmp(text, MARK, strlen(MARK)) == 0)
        conf->origin = COROSYNC_OURS;
    else
        conf->origin = COROSYNC_FOREIGN;
}
