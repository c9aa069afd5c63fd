// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/corosync_conf.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"

#define MARK "# Written by lunfs cluster."

// two_node implies wait_for_all (rule 26). Left implicit, corosync drops both at the reload that
// adds a third node; an explicit wait_for_all would need a restart.
#define TWO_NODE_LINE "    two_node: 1\n"

// --- writing ---------------------------------------------------------------------------------

static void add_node(const struct node_entry *node, struct text *out)
{
    text_add(out, "    node {\n        name: %s\n        nodeid: %u\n", node->name, node->id);
    for (unsigned link = 0; link < node->link_count; link++)
        text_add(out, "        ring%u_addr: %s\n", link, node->addresses[link]);
    text_add(out, "    }\n");
}

void corosync_conf_generate(const char *cluster_name, const struct node_list *list,
                            struct text *out)
{
    text_add(out,
             MARK " Keep this file the same on all hosts.\n"
                  "totem {\n    version: 2\n    cluster_name: %s\n    transport: knet\n"
                  "    crypto_cipher: aes256\n    crypto_hash: sha256\n}\n"
                  "logging {\n    to_syslog: yes\n}\n"
                  "quorum {\n    provider: corosync_votequorum\n%s}\n"
                  "nodelist {\n",
             cluster_name, list->count == 2 ? TWO_NODE_LINE : "");
    for (unsigned i = 0; i < list->count; i++)
        add_node(&list->nodes[i], out);
    text_add(out, "}\n");
}

bool corosync_conf_add_node(const char *text, const struct corosync_conf *conf,
                            const struct node_entry *node, struct text *out)
{
    for (size_t at = 0, length; text[at] != '\0'; at += length) {
        length = strcspn(text + at, "\n");
        length += text[at + length] == '\n';
        if (at > 0 && at == conf->nodelist_end)
            add_node(node, out);
        if (at > 0 && at == conf->quorum_end && conf->list.count == 1)
            text_add(out, TWO_NODE_LINE);
        if (at == 0 || at != conf->two_node_line)
            text_add(out, "%.*s", (int)length, text + at);
    }
    return conf->nodelist_end != 0 && conf->quorum_end != 0 && !out->truncated;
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
}

static void close_section(struct parser *parser)
{
    char *slash = strrchr(parser->section, '/');
    if (is_in(parser, "/nodelist"))
        parser->conf->nodelist_end = parser->offset;
    if (is_in(parser, "/quorum"))
        parser->conf->quorum_end = parser->offset;
    if (slash != NULL)
        *slash = '\0';
    else
        parser->is_malformed = true;
}

static void take_node_value(struct node_entry *node, const char *key, const char *value)
{
    if (strcmp(key, "name") == 0)
        text_copy(node->name, sizeof(node->name), value);
    if (strcmp(key, "nodeid") == 0)
        node->id = (uint32_t)strtoul(value, NULL, 10);
    for (unsigned link = 0; link < NODE_LINKS_MAX; link++) {
        TEXT(wanted, 16);
        text_add(&wanted, "ring%u_addr", link);
        if (strcmp(key, wanted.bytes) != 0)
            continue;
        text_copy(node->addresses[link], sizeof(node->addresses[link]), value);
        node->link_count = link >= node->link_count ? link + 1 : node->link_count;
    }
}

static void take_value(struct parser *parser, const char *key, const char *value)
{
    struct corosync_conf *conf = parser->conf;
    if (is_in(parser, "/totem") && strcmp(key, "cluster_name") == 0)
        text_copy(conf->cluster_name, sizeof(conf->cluster_name), value);
    else if (is_in(parser, "/quorum") && strcmp(key, "two_node") == 0)
        conf->two_node_line = parser->offset;
    else if (is_in(parser, "/nodelist/node") && conf->list.count > 0)
        take_node_value(&conf->list.nodes[conf->list.count - 1], key, value);
}

// A line is a comment, "name {", "key: value" or "}".
static void take_line(struct parser *parser, char *line)
{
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
