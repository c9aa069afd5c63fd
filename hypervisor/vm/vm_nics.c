// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/vm_nics.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/cli/value.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/machine_options.h"
#include "hypervisor/vm/vm_check.h"

enum key { TAP, BRIDGE, VLAN, MODEL, MAC, MTU, QUEUES, LINK, SLOT, KEYS };
static const char *const keys[KEYS] = {"tap", "bridge", "vlan", "model", "mac",
                                       "mtu", "queues", "link", "slot"};

// --- one setting ---------------------------------------------------------------------------------

// KEYS if there is none. Blanks around the name are ignored.
static enum key find_key(const char *name, size_t length)
{
    for (; length > 0 && isspace((unsigned char)*name); length--)
        name++;
    while (length > 0 && isspace((unsigned char)name[length - 1]))
        length--;
    enum key key = TAP;
    while (key < KEYS && (strlen(keys[key]) != length || strncasecmp(keys[key], name, length) != 0))
        key++;
    return key;
}

static bool refuse_key(const char *name, struct text *why)
{
    text_fail(
        why, CODE_SETTING,
        "unknown NIC setting '%.60s': use bridge, tap, vlan, model, mac, mtu, queues, link or slot",
        name);
    return false;
}

static bool refuse_value(enum key key, const char *value, const char *rule, struct text *why)
{
    text_fail(why, CODE_SETTING, "invalid %s '%.60s': use %s", keys[key], value, rule);
    return false;
}

static bool set_number(unsigned *field, const char *value, struct value_rule rule, struct text *why)
{
    uint64_t number = 0;
    bool is_valid = value_parse_number(value, &rule, &number, why);
    *field = (unsigned)number;
    return is_valid;
}

static bool set_bridge(struct card_options *card, const char *name, struct text *why)
{
    if (*name == '\0' || strlen(name) >= sizeof(card->bridge) || strpbrk(name, "/:, \t\n") != NULL)
        return refuse_value(BRIDGE, name, "a name of 1 to 15 bytes without '/', ':', ',' or spaces",
                            why);
    text_copy(card->bridge, sizeof(card->bridge), name);
    return true;
}

static bool set_model(struct card_options *card, const char *name, struct text *why)
{
    for (card->model = 0; card->model < CARD_MODELS; card->model++) {
        if (strcasecmp(name, card_model_names[card->model]) == 0)
            return true;
    }
    card->model = CARD_VIRTIO;
    return strcasecmp(name, "virtio-net") == 0 || strcasecmp(name, "virtio-net-pci") == 0 ||
           refuse_value(MODEL, name, "virtio or e1000, or on QEMU e1000e or vmxnet3", why);
}

static bool set(struct card_options *card, enum key key, const char *value, struct text *why)
{
    switch (key) {
    case TAP:
        card->tap = value;
        return true;
    case BRIDGE:
        return set_bridge(card, value, why);
    case VLAN:
        return set_number(&card->vlan, value,
                          (struct value_rule){.name = "vlan", .min = 1, .max = 4094}, why);
    case MODEL:
        return set_model(card, value, why);
    case MAC:
        return value_parse_mac(value, card->mac, why);
    case MTU:
        return set_number(&card->mtu, value,
                          (struct value_rule){.name = "mtu", .min = 68, .max = 65520}, why);
    case QUEUES:
        return set_number(&card->queues, value,
                          (struct value_rule){.name = "queues", .min = 1, .max = CARD_QUEUES_MAX},
                          why);
    case SLOT:
        return set_number(&card->slot, value,
                          (struct value_rule){.name = "slot",
                                              .min = MACHINE_CARD_SLOT,
                                              .max = MACHINE_SLOTS_END - 1},
                          why);
    default:
        card->is_link_down = strcasecmp(value, "down") == 0;
        return card->is_link_down || strcasecmp(value, "up") == 0 ||
               refuse_value(LINK, value, "up or down", why);
    }
}

// --- all settings of a NIC -----------------------------------------------------------------------

static bool check(const struct card_options *card, struct text *why)
{
    static const unsigned mtus_max[CARD_MODELS] = {[CARD_VIRTIO] = UINT16_MAX,
                                                   [CARD_E1000] = 16110,
                                                   [CARD_E1000E] = 9212,
                                                   [CARD_VMXNET3] = 9000};
    const char *model = card_model_names[card->model], *article = *model == 'e' ? "an" : "a";
    bool has_bridge = card->bridge[0] != '\0';
    if (card->tap == NULL && !has_bridge)
        text_fail(why, CODE_SETTING,
                  "a NIC needs bridge=NAME, the name of a tap device, or 'user'");
    else if (card->tap != NULL && has_bridge)
        text_fail(
            why, CODE_SETTING,
            "a NIC cannot have both bridge=%s and '%.60s': lunvm creates the tap device for a "
            "bridge",
            card->bridge, card->tap);
    else if (card->vlan != 0 && !has_bridge)
        text_fail(why, CODE_SETTING, "vlan=%u needs bridge=NAME", card->vlan);
    else if (card->model != CARD_VIRTIO && card->queues > 1)
        text_fail(why, CODE_SETTING, "queues=%u needs model=virtio: %s %s has one queue",
                  card->queues, article, model);
    else if (card->mtu > mtus_max[card->model])
        text_fail(why, CODE_SETTING, "mtu=%u is too large for %s %s: use at most %u", card->mtu,
                  article, model, mtus_max[card->model]);
    else
        return true;
    return false;
}

static char *trim(char *text)
{
    while (isspace((unsigned char)*text))
        text++;
    for (size_t end = strlen(text); end > 0 && isspace((unsigned char)text[end - 1]);)
        text[--end] = '\0';
    return text;
}

// The first item may be a tap device, whose name may contain '='. A later one without a name is
// the MAC address.
static bool parse_item(struct card_options *card, char *item, bool is_first, unsigned *given,
                       struct text *why)
{
    char *equals = strchr(item, '=');
    enum key key = equals != NULL ? find_key(item, (size_t)(equals - item)) : KEYS;
    const char *value = key != KEYS ? trim(equals + 1) : item;
    if (key == KEYS && equals != NULL && !is_first)
        return refuse_key(trim(item), why);
    if (key == KEYS)
        key = is_first ? TAP : MAC;
    if ((*given >> key & 1) != 0) {
        text_fail(why, CODE_SETTING, "the NIC setting %s is given twice", keys[key]);
        return false;
    }
    *given |= 1u << key;
    return set(card, key, value, why) && (key != MAC || vm_check_mac(card->mac, why));
}

bool vm_nic_parse(struct card_options *card, char *value, struct text *why)
{
    unsigned given = 0;
    *card = (struct card_options){.tap = NULL};
    while (value != NULL) {
        if (!parse_item(card, strsep(&value, ","), given == 0, &given, why))
            return false;
    }
    card->is_model_given = (given >> MODEL & 1) != 0;
    return check(card, why);
}

bool vm_nic_parse_network(struct card_options *card, const char *value,
                          char words[VM_NETWORK_BYTES], struct text *why)
{
    unsigned given = 0;
    *card = (struct card_options){.tap = NULL};
    text_copy(words, VM_NETWORK_BYTES, value);
    for (char *rest = trim(words); rest != NULL;) {
        if (!parse_item(card, strsep(&rest, ","), given == 0, &given, why))
            return false;
    }
    if ((given & ~(1u << TAP | 1u << BRIDGE | 1u << VLAN)) == 0 && strlen(value) < VM_NETWORK_BYTES)
        return check(card, why);
    text_fail(why, CODE_SETTING,
              "invalid network '%.60s': use bridge=NAME[,vlan=N], user, or a tap device", value);
    return false;
}

static bool read_member(struct card_options *card, enum key key, struct json_object *value,
                        struct text *why)
{
    const char *text = json_object_get_string(value);
    bool is_text = json_object_is_type(value, json_type_string) &&
                   strlen(text) == (size_t)json_object_get_string_len(value);
    bool takes_number = key == VLAN || key == MTU || key == QUEUES || key == SLOT;
    if (is_text || (takes_number && json_object_is_type(value, json_type_int)))
        return set(card, key, text, why);
    return refuse_value(key, json_object_to_json_string(value),
                        takes_number ? "a number" : "a string", why);
}

bool vm_nic_read(struct card_options *card, struct json_object *object, bool is_strict,
                 struct text *why)
{
    *card = (struct card_options){.tap = NULL};
    if (!json_object_object_get_ex(object, keys[MAC], NULL)) {
        text_fail(why, CODE_SETTING, "a NIC needs mac, its MAC address");
        return false;
    }
    json_object_object_foreach(object, name, value)
    {
        enum key key = find_key(name, strlen(name));
        if (key == KEYS && is_strict)
            return refuse_key(name, why);
        if (key != KEYS && !read_member(card, key, value, why))
            return false;
    }
    return check(card, why);
}

static void add_text(struct json_object *object, enum key key, const char *text)
{
    if (text != NULL && *text != '\0')
        json_add_text(object, keys[key], text);
}

static void add_number(struct json_object *object, enum key key, unsigned number)
{
    if (number != 0)
        json_add_signed(object, keys[key], number);
}

struct json_object *vm_nic_describe(const struct card_options *card)
{
    struct json_object *object = json_object_new_object();
    TEXT(mac, 20);
    card_add_mac(&mac, card->mac);
    add_text(object, TAP, card->tap);
    add_text(object, BRIDGE, card->bridge);
    add_number(object, VLAN, card->vlan);
    add_text(object, MAC, mac.bytes);
    add_text(object, MODEL, card->model != CARD_VIRTIO ? card_model_names[card->model] : NULL);
    add_number(object, MTU, card->mtu);
    add_number(object, QUEUES, card->queues > 1 ? card->queues : 0);
    add_text(object, LINK, card->is_link_down ? "down" : NULL);
    add_number(object, SLOT, card->slot);
    return object;
}

void vm_nic_add_settings(struct text *text, const struct card_options *card)
{
    if (card->model != CARD_VIRTIO)
        text_add(text, ", model=%s", card_model_names[card->model]);
    if (card->mtu != 0)
        text_add(text, ", mtu=%u", card->mtu);
    if (card->queues > 1)
        text_add(text, ", queues=%u", card->queues);
    if (card->is_link_down)
        text_add(text, ", link=down");
}

bool vm_nic_check_limit(const struct card_options *card, const struct hardware *hardware,
                        struct text *why)
{
    if (hardware->limits.nic_bytes_per_s == 0 || card->tap == NULL ||
        strcmp(card->tap, CARD_USER) != 0)
        return true;
    text_fail(
        why, CODE_UNSUPPORTED,
        "a NIC with --net user cannot have a rate limit; use a bridge, or --nic-rate-limit none");
    return false;
}

bool vm_nic_check_level(const struct card_options *card, const struct hardware *hardware,
                        struct text *why)
{
    TEXT(settings, 80);
    if (!vm_nic_check_limit(card, hardware, why))
        return false;
    if (card->model > CARD_E1000 && hardware->engine != HARDWARE_ENGINE_QEMU) {
        text_fail(
            why, CODE_UNSUPPORTED,
            "a NIC with model=%s needs --engine qemu; the compact engine has virtio and e1000",
            card_model_names[card->model]);
        return false;
    }
    vm_nic_add_settings(&settings, card);
    if (settings.length == 0 || hardware_has_level(hardware, 2))
        return true;
    text_fail(why, CODE_UNSUPPORTED,
              "a NIC with %s needs hardware level 2; set it with --hardware 2 while the VM is off",
              settings.bytes + strlen(", "));
    return false;
}

bool vm_nic_is_on(const struct card_options *card, const char *wish)
{
    if (card->tap != NULL)
        return strcmp(card->tap, wish) == 0;
    TEXT(network, 40);
    card_add_network(&network, card);
    const char *name =
        strncmp(wish, "bridge=", strlen("bridge=")) == 0 ? strchr(wish, '=') + 1 : wish;
    return strcmp(card->bridge, name) == 0 || strcmp(network.bytes, wish) == 0;
}
