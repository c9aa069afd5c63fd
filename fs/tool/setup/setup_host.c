// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/setup_host.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/block/device_stack.h"
#include "base/check.h"
#include "base/cleanup.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/probe/fence_outlook.h"
#include "fs/protocol/fuse_mount.h"
#include "fs/protocol/mount_options.h"
#include "fs/tool/setup/setup_fstab.h"
#include "fs/tool/setup/setup_mount.h"

int setup_host_take_options(const struct cli_call *call, struct setup_host *host)
{
    struct mount_options parsed;
    TEXT(options, sizeof(host->invitation.options));
    TEXT(why, 512);
    text_add(&options, "%s", host->invitation.options);
    for (int i = 0; i < call->given_count; i++) {
        if (strcmp(call->given[i].option->name, "options") == 0)
            text_add(&options, "%s%s", options.length > 0 ? "," : "", call->given[i].value);
    }
    if (options.truncated)
        return cli_refuse(call, "the mount options are longer than %zu bytes", options.length);
    mount_options_init(&parsed);
    if (!mount_options_parse(&parsed, options.bytes, &why) || !mount_options_verify(&parsed, &why))
        return cli_refuse(call, "%s", why.bytes);
    if (parsed.is_local || parsed.no_recovery)
        return cli_refuse(call, "the mount options local and norecovery bypass the cluster");
    text_copy(host->invitation.options, sizeof(host->invitation.options), options.bytes);
    return TOOL_EXIT_OK;
}

// Before anything is formatted. The mount's own warning goes to the journal, where nobody looks on
// the first day.
static bool check_stack(const struct setup_host *host)
{
    const char *path = host->volume.device;
    CLEANUP_CLOSE int device = open(path, O_RDONLY | O_CLOEXEC);
    struct mount_options options;
    TEXT(why, 512);
    mount_options_init(&options);
    if (device < 0)
        return setup_fail("cannot open %s: %s", path, strerror(errno));
    if (!mount_options_parse(&options, host->invitation.options, &why))
        return setup_fail("%s", why.bytes);
    struct device_stack stack = device_stack_read(device);
    bool is_running = fuse_mount_is_lunfs(host->invitation.directory, NULL, 0);
    if (!is_running && fence_outlook_refuses(&stack, &options, &why))
        return setup_fail("%s: %s", path, why.bytes);
    if (fence_outlook_warns(device, &stack, &options, &why))
        tool_warn("%s: %s", path, why.bytes);
    return true;
}

bool setup_host_check(const struct setup_host *host)
{
    return check_stack(host) && setup_fstab_check(&host->volume, host->invitation.directory) &&
           setup_mount_check(&host->volume, host->invitation.directory);
}

bool setup_host_mount(struct setup_host *host)
{
    const char *directory = host->invitation.directory;
    struct fstab_entry entry;
    return setup_fstab_add(&host->setup, &host->volume, directory, host->invitation.options,
                           &entry) &&
           setup_mount_start(&host->setup, &host->volume, &entry, directory,
                             corosync_host_votes().is_quorate);
}

bool setup_host_invite(struct setup_host *host, bool carries_cluster)
{
    const struct corosync_host *corosync = &host->corosync;
    struct invitation *invitation = &host->invitation;
    if (host->setup.is_dry_run)
        return true;
    text_copy(invitation->conf, sizeof(invitation->conf), carries_cluster ? corosync->text : "");
    invitation->key_bytes = carries_cluster ? corosync->key_bytes : KEY_DIGEST_BYTES;
    if (carries_cluster)
        memcpy(invitation->key, corosync->key, corosync->key_bytes);
    else
        SHA256(corosync->key, corosync->key_bytes, invitation->key);
    invitation->issued_s = time(NULL);
    CLEANUP_FREE char *token = join_token_seal(invitation, &host->volume.geometry);
    CLEANUP_FREE char *earlier = host->token;
    host->token = NULL;
    if (token == NULL)
        return setup_fail("cannot encrypt the join token");
    CHECK(asprintf(&host->token, "%s%s%s", earlier != NULL ? earlier : "",
                   earlier != NULL ? "," : "", token) > 0);
    return true;
}
