// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/tool_cloud_init.h"

#include "base/escape.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/storage/cloud_init/seed.h"
#include "hypervisor/tool/tool.h"

enum { OPTION_CLOUD_INIT = 1000 };

const struct cli_option tool_cloud_init_options[] = {
    {.name = "user",
     .value = "USER",
     .id = OPTION_CLOUD_INIT,
     .help = "cloud-init: the user who gets the keys and may use sudo (default: the image's)"},
    {.name = "ssh-key",
     .value = "FILE",
     .id = OPTION_CLOUD_INIT,
     .repeats = true,
     .help = "cloud-init: a file with public SSH keys, a key itself, or none"},
    {.name = "ip",
     .value = "ADDRESS/PREFIX",
     .id = OPTION_CLOUD_INIT,
     .repeats = true,
     .help = "cloud-init: an IPv4 or IPv6 address of the first NIC (default: dhcp)"},
    {.name = "gateway",
     .value = "ADDRESS",
     .id = OPTION_CLOUD_INIT,
     .repeats = true,
     .help = "cloud-init: the default gateway for --ip, or none"},
    {.name = "dns",
     .value = "ADDRESS",
     .id = OPTION_CLOUD_INIT,
     .repeats = true,
     .help = "cloud-init: a DNS server, or none"},
    {.name = "hostname",
     .value = "HOST",
     .id = OPTION_CLOUD_INIT,
     .help = "cloud-init: the host name, with or without a domain (default: from the VM's name)"},
    {.name = "user-data",
     .value = "FILE",
     .id = OPTION_CLOUD_INIT,
     .help = "cloud-init: a #cloud-config file or a script, or none"},
    {.name = "cloud-init",
     .value = "on|off",
     .id = OPTION_CLOUD_INIT,
     .help = "Give the VM a cloud-init seed, or remove it (default: on with any of its options)"},
    {0},
};

bool tool_cloud_init_parse(struct cloud_init_wish *wish, const struct cli_call *call,
                           struct text *why)
{
    for (const struct cli_given *given = call->given; given < call->given + call->given_count;
         given++) {
        if (given->option->id == OPTION_CLOUD_INIT &&
            !cloud_init_take(wish, given->option->name, given->value, why))
            return false;
    }
    if (!wish->is_off || (!wish->changes_data && json_object_object_length(wish->changes) == 0))
        return true;
    text_fail(why, CODE_CLOUD_INIT,
              "--cloud-init off cannot be combined with the options of cloud-init");
    return false;
}

void tool_cloud_init_print(const struct vm *vm)
{
    static const char *const names[] = {"hostname", "user", "ip", "gateway", "dns"};
    TEXT(ignored, 1); // the other lines are still shown, and a change reports the damage
    struct json_object *settings =
        seed_find_disk(vm) >= 0 ? seed_load_settings(vm, &ignored) : NULL;
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        struct json_object *value = json_object_object_get(settings, names[i]);
        bool is_list = json_object_is_type(value, json_type_array);
        for (size_t k = 0; k < (is_list ? json_object_array_length(value) : 1); k++) {
            const char *word =
                json_object_get_string(is_list ? json_object_array_get_idx(value, k) : value);
            if (word != NULL)
                escape_printf("%-8s %s\n", names[i], word);
        }
    }
    json_object_put(settings);
}
