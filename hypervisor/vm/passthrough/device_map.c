// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/passthrough/device_map.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/passed_names.h"

#define SEPARATORS      " \t,"
#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define NO_BREAK_SPACE  "\xc2\xa0"

enum { FILE_BYTES_MAX = 256 << 10 };

// --- one line ------------------------------------------------------------------------------------

// Takes up to `digits_max` hexadecimal digits and the character `end`.
static bool take_hex(const char **text, size_t digits_max, char end, unsigned *number)
{
    size_t digits = strspn(*text, "0123456789abcdefABCDEF");
    if (digits == 0 || digits > digits_max || (*text)[digits] != end)
        return false;
    *number = (unsigned)strtoul(*text, NULL, 16);
    *text += digits + 1;
    return true;
}

// lspci leaves out the domain 0.
static bool parse_address(char address[PCI_ADDRESS_BYTES], const char *word)
{
    unsigned domain = 0, bus, slot, function;
    bool has_domain = strchr(word, ':') != strrchr(word, ':');
    if ((has_domain && !take_hex(&word, 8, ':', &domain)) || !take_hex(&word, 2, ':', &bus) ||
        !take_hex(&word, 2, '.', &slot) || !take_hex(&word, 1, '\0', &function) || slot > 31 ||
        function > 7)
        return false;
    snprintf(address, PCI_ADDRESS_BYTES, "%04x:%02x:%02x.%x", domain, (uint8_t)bus, slot, function);
    return true;
}

static void take_pci_word(struct device_mapping *mapping, const char *word, struct text *problem)
{
    if (mapping->address_count == DEVICE_FUNCTIONS_MAX) {
        text_add(problem, "a name can have at most %d PCI addresses", DEVICE_FUNCTIONS_MAX);
        return;
    }
    char *address = mapping->addresses[mapping->address_count];
    if (!parse_address(address, word))
        text_add(problem, "invalid PCI address '%.40s' (example: 0000:65:00.0)", word);
    for (unsigned i = 0; i < mapping->address_count && problem->length == 0; i++) {
        if (strcmp(mapping->addresses[i], address) == 0)
            text_add(problem, "%s is given twice", address);
    }
    mapping->address_count++;
}

static void set_once(char *member, size_t capacity, const char *value, const char *what,
                     struct text *problem)
{
    if (*member != '\0')
        text_add(problem, "the %s is given twice; each USB device needs a name of its own", what);
    else if (*value == '\0' || strlen(value) >= capacity)
        text_add(problem, "invalid %s '%.40s'", what, value);
    else
        text_copy(member, capacity, value);
}

static void take_usb_word(struct device_mapping *mapping, const char *word, struct text *problem)
{
    const char *rest = word;
    unsigned vendor, product;
    TEXT(id, sizeof(mapping->id));
    if (strncasecmp(word, "serial=", 7) == 0) {
        set_once(mapping->serial, sizeof(mapping->serial), word + 7, "serial number", problem);
    } else if (strncasecmp(word, "port=", 5) == 0 && strchr(word, '-') != NULL &&
               word[5 + strspn(word + 5, "0123456789-.")] == '\0') {
        set_once(mapping->port, sizeof(mapping->port), word + 5, "port", problem);
    } else if (take_hex(&rest, 4, ':', &vendor) && take_hex(&rest, 4, '\0', &product)) {
        text_add(&id, "%04x:%04x", vendor, product);
        set_once(mapping->id, sizeof(mapping->id), id.bytes, "ID", problem);
    } else {
        text_add(problem,
                 "invalid USB device '%.40s' (examples: 0529:0001, serial=A1B2, port=1-2.3)", word);
    }
}

static void parse_line(struct device_mapping *mapping, char *line)
{
    struct text problem;
    char *rest;
    const char *name = strtok_r(line, SEPARATORS, &rest), *kind = strtok_r(NULL, SEPARATORS, &rest);
    text_init(&problem, mapping->problem, sizeof(mapping->problem));
    if (!passed_name_parse(mapping->name, name))
        text_add(&problem, "invalid name '%.40s': use " PASSED_NAME_RULE, name);
    else if (kind == NULL || (strcasecmp(kind, "pci") != 0 && strcasecmp(kind, "usb") != 0))
        text_add(&problem, "expected pci or usb after the name (example: gpu pci 0000:65:00.0)");
    else
        mapping->kind = strcasecmp(kind, "pci") == 0 ? DEVICE_PCI : DEVICE_USB;
    for (const char *word; problem.length == 0 && (word = strtok_r(NULL, SEPARATORS, &rest));)
        (mapping->kind == DEVICE_PCI ? take_pci_word : take_usb_word)(mapping, word, &problem);
    if (problem.length == 0 && mapping->address_count == 0 && *mapping->id == '\0' &&
        *mapping->port == '\0')
        text_add(&problem, "expected %s",
                 mapping->kind == DEVICE_PCI ? "a PCI address" : "VENDOR:PRODUCT or port=PORT");
}

// --- the file ------------------------------------------------------------------------------------

// Neither line of a name counts, since either may be the mistake.
static void spoil_twins(struct device_map *map, struct device_mapping *last)
{
    for (struct device_mapping *other = map->each; other < last && *last->name != '\0'; other++) {
        if (strcmp(other->name, last->name) != 0)
            continue;
        snprintf(other->problem, sizeof(other->problem), "line %u has the same name", last->line);
        snprintf(last->problem, sizeof(last->problem), "line %u has the same name", other->line);
    }
}

// A serial number may contain a '#'.
static void cut_comment(char *line)
{
    for (char *at = line; *at != '\0'; at++) {
        if (*at == '#' && (at == line || isblank((unsigned char)at[-1]))) {
            *at = '\0';
            return;
        }
    }
}

static void add_line(struct device_map *map, char *line, unsigned number)
{
    cut_comment(line);
    if (line[strspn(line, SEPARATORS)] == '\0')
        return;
    map->each = reallocarray(map->each, map->count + 1, sizeof(*map->each));
    CHECK(map->each != NULL);
    struct device_mapping *mapping = &map->each[map->count++];
    *mapping = (struct device_mapping){.line = number};
    parse_line(mapping, line);
    spoil_twins(map, mapping);
}

static void blank_out(char *bytes, const char *unwanted)
{
    while ((bytes = strstr(bytes, unwanted)) != NULL)
        memset(bytes, ' ', strlen(unwanted));
}

static void parse(struct device_map *map, char *bytes)
{
    blank_out(bytes, BYTE_ORDER_MARK);
    blank_out(bytes, NO_BREAK_SPACE);
    for (unsigned number = 1; *bytes != '\0'; number++) {
        char *line = bytes, *end = line + strcspn(line, "\r\n");
        bytes = end + (strncmp(end, "\r\n", 2) == 0 ? 2 : *end != '\0');
        *end = '\0';
        add_line(map, line, number);
    }
}

bool device_map_load(struct device_map *map, const char *path, struct text *why)
{
    CLEANUP_FREE char *bytes = memory_new(FILE_BYTES_MAX + 1);
    *map = (struct device_map){.path = path};
    FILE *file = fopen(path, "re");
    size_t length = file != NULL ? fread(bytes, 1, FILE_BYTES_MAX, file) : 0;
    int error = file == NULL || ferror(file) ? errno : length == FILE_BYTES_MAX ? EFBIG : 0;
    if (file != NULL)
        fclose(file);
    if (error != 0 && (error != ENOENT || strcmp(path, DEVICE_MAP_FILE) != 0)) {
        text_fail(why, code_of_errno(error), "%s: %s", path, strerror(error));
        return false;
    }
    if (strlen(bytes) != length) {
        text_fail(why, CODE_FILE, "%s is not a text file in UTF-8; if it is UTF-16, convert it",
                  path);
        return false;
    }
    parse(map, bytes);
    return true;
}

void device_map_deinit(struct device_map *map)
{
    free(map->each);
    *map = (struct device_map){.path = NULL};
}

const struct device_mapping *device_map_find(const struct device_map *map, const char *name,
                                             struct text *why)
{
    for (size_t i = 0; i < map->count; i++) {
        const struct device_mapping *mapping = &map->each[i];
        if (strcmp(mapping->name, name) != 0)
            continue;
        if (*mapping->problem == '\0')
            return mapping;
        text_fail(why, CODE_HOST_DEVICE, "%s, line %u: %s", map->path, mapping->line,
                  mapping->problem);
        return NULL;
    }
    text_fail(why, CODE_HOST_DEVICE, "this host has no device of that name in %s", map->path);
    return NULL;
}

void device_mapping_to_text(const struct device_mapping *mapping, struct text *text)
{
    size_t start = text->length;
    for (unsigned i = 0; i < mapping->address_count; i++)
        text_add(text, "%s%s", i > 0 ? " " : "", mapping->addresses[i]);
    text_add(text, "%s", mapping->id);
    if (*mapping->port != '\0')
        text_add(text, "%sport=%s", text->length > start ? " " : "", mapping->port);
    if (*mapping->serial != '\0')
        text_add(text, " serial=%s", mapping->serial);
}
