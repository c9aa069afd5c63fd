// SPDX-License-Identifier: Apache-2.0
#include "fs/replicate/authority.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/host/clock.h"
#include "base/host/draft.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "fs/replicate/remote.h"
#include "fs/replicate/states.h"

#define ERA        "trusted.lunfs.era" // "ERA MOUNT MOUNT ... "
#define NO_CONTACT "none"

enum { ERA_VALUE_BYTES = 4096, ASK_TRIES = 4, PAUSE_MS = 150, SLOW_MS = 4000, SILENT_S = 60 };

// --- eras ----------------------------------------------------------------------------------------

// Adds " SLOT.INCARNATION" for each, and returns whether `former` has one of them.
static bool add_mounts(const char *mount, const char *former, struct text *mounts)
{
    CLEANUP_JSON struct json_object *result = mount_health_ask(mount, "nodes", NULL);
    bool has_former = false;
    for (unsigned i = 0; i < json_count(result, "nodes"); i++) {
        struct json_object *node = json_element(result, "nodes", i);
        TEXT(word, AUTHORITY_ERA_BYTES);
        if (!json_flag(node, "member"))
            continue;
        text_add(&word, " %llx.%llx ", json_number(node, "slot"), json_number(node, "incarnation"));
        has_former |= strstr(former, word.bytes) != NULL;
        text_add(mounts, "%.*s", (int)word.length - 1, word.bytes);
    }
    return has_former;
}

void authority_find_era(const char *mount, bool records, char era[AUTHORITY_ERA_BYTES])
{
    char former[ERA_VALUE_BYTES] = "";
    TEXT(path, PATH_MAX + NAME_MAX);
    TEXT(mounts, ERA_VALUE_BYTES);
    TEXT(value, ERA_VALUE_BYTES);
    *era = '\0';
    text_add(&path, "%s/" REPLICATED_RECORDS, mount);
    if (lgetxattr(path.bytes, ERA, former, sizeof(former) - 1) < 0 && errno != ENODATA)
        return;
    bool continues = add_mounts(mount, former, &mounts);
    if (continues)
        (void)snprintf(era, AUTHORITY_ERA_BYTES, "%.*s", (int)strcspn(former, " "), former);
    else if (records && mounts.length > 0) // hosts that begin it together give it the same name
        (void)snprintf(era, AUTHORITY_ERA_BYTES, "%08x", crc32c(0, mounts.bytes, mounts.length));
    text_add(&value, "%s%s ", era, mounts.bytes);
    if (records && *era != '\0' && strcmp(value.bytes, former) != 0)
        (void)lsetxattr(path.bytes, ERA, value.bytes, value.length, 0); // or the next host does
}

static void set_contact(const struct replicated *source, const char *era)
{
    if (*era != '\0' && strcmp(replicated_contact(&source->control).bytes, era) != 0 &&
        fsetxattr(source->control.fd, REPLICATED_CONTACT, era, strlen(era), 0) == 0)
        fsync(source->control.fd);
}

void authority_confirm(const struct replicated *source)
{
    char era[AUTHORITY_ERA_BYTES];
    authority_find_era(source->volume.name, true, era);
    set_contact(source, era);
}

// A copy that was promoted by force knows better than the site that it has replaced.
static bool can_be_replaced(struct json_object *record)
{
    return strcmp(json_text(record, "role"), ROLE_PRIMARY) == 0 && !replicated_is_copied(record) &&
           *json_text(record, "target") != '\0' && !json_flag(record, "forced");
}

// Without a state the other site has nothing to promote. Release 0.4.0 has recorded no contact.
static bool has_been_away(struct json_object *record, const char *contact, const char *era)
{
    return strcmp(contact, NO_CONTACT) == 0 ||
           (*contact != '\0' && *json_text(record, "state") != '\0' && strcmp(contact, era) != 0);
}

bool authority_is_unconfirmed(struct json_object *listed, const char *era)
{
    return can_be_replaced(listed) && has_been_away(listed, json_text(listed, "contact"), era);
}

bool authority_expects_replica(const struct replicated *source)
{
    char era[AUTHORITY_ERA_BYTES];
    if (!can_be_replaced(source->record) || *json_text(source->record, "state") == '\0')
        return false;
    authority_find_era(source->volume.name, false, era);
    return has_been_away(source->record, replicated_contact(&source->control).bytes, era);
}

// --- asking --------------------------------------------------------------------------------------

// sshd drops connections while many are new, as when all VMs start at once. And each VM of a plan
// would wait for the same dead hosts, so a slow failure counts for a minute on this host.
static struct json_object *ask(const struct replicated *source, struct text *problem)
{
    const char *target = json_text(source->record, "target");
    uint64_t begun_ms = clock_now_ms(CLOCK_MONOTONIC);
    struct stat status;
    TEXT(mark, PATH_MAX);
    TEXT(temporary, PATH_MAX);
    text_add(&mark, "/run/lunfs-silent-%08x", crc32c(0, target, strcspn(target, "/")));
    if (stat(mark.bytes, &status) == 0 && (uint64_t)(time(NULL) - status.st_mtime) < SILENT_S) {
        text_add(problem, "it has not answered less than a minute ago");
        return NULL;
    }
    for (int tries = 1;; tries++) {
        text_init(problem, problem->bytes, problem->capacity);
        struct json_object *answer = remote_ask_briefly(source, problem);
        if (answer != NULL)
            return answer;
        if (clock_now_ms(CLOCK_MONOTONIC) - begun_ms > SLOW_MS)
            break;
        if (tries == ASK_TRIES)
            return NULL;
        poll(NULL, 0, tries * (PAUSE_MS + getpid() % PAUSE_MS));
    }
    text_add(&temporary, "%s.new", mark.bytes);
    draft_replace(AT_FDCWD, mark.bytes,
                  &(struct draft_content){"", .mode = 0600, .temporary = temporary.bytes,
                                          .is_volatile = true});
    return NULL;
}

// A job that names another directory's replica as its target must not keep its own VM off.
static bool is_rival(const struct replicated *source, struct json_object *answer)
{
    const char *role = json_text(answer, "role"), *id = json_text(answer, "id");
    return (strcmp(role, ROLE_PRIMARY) == 0 || strcmp(role, ROLE_PROMOTING) == 0 ||
            strcmp(role, ROLE_DEMOTING) == 0) &&
           (*id == '\0' || strcmp(id, source->id.text) == 0);
}

static const char *judge(const struct replicated *source, enum authority_word word,
                         struct json_object *result, struct text *reason)
{
    const char *target = json_text(source->record, "target");
    char era[AUTHORITY_ERA_BYTES];
    TEXT(problem, TOOL_TREE_WHY_BYTES);
    if (!can_be_replaced(source->record))
        return "use";
    authority_find_era(source->volume.name, true, era);
    if (word == AUTHORITY_RECOVERED && *json_text(source->record, "state") == '\0' &&
        *replicated_contact(&source->control).bytes == '\0')
        set_contact(source, NO_CONTACT);
    CLEANUP_JSON struct json_object *answer = ask(source, &problem);
    if (answer != NULL && is_rival(source, answer)) {
        set_contact(source, NO_CONTACT);
        text_add(reason, "%s has been made primary in place of %s", target, source->path);
        return "replaced";
    }
    // A replica that is gone may have been promoted, and then renamed or taken out of replication.
    if (answer != NULL && (strcmp(json_text(answer, "role"), ROLE_REPLICA) == 0 ||
                           *json_text(source->record, "state") == '\0')) {
        set_contact(source, era);
        json_add_number(
            result, "state_time",
            (uint64_t)state_name_time(names_last(json_object_object_get(answer, "states"))));
        return "use";
    }
    bool is_away = word != AUTHORITY_FORCED &&
                   has_been_away(source->record, replicated_contact(&source->control).bytes, era);
    if (!is_away && word != AUTHORITY_FORCED && *json_text(source->record, "state") == '\0') {
        text_add(reason, "%s does not answer, but has no state to promote", target);
        return "use";
    }
    if (!is_away)
        set_contact(source, era);
    text_add(reason, "%s may have been made primary%s, and ", target,
             is_away ? " while this site was down" : "");
    if (answer != NULL)
        text_add(reason, "is no replica any more");
    else
        text_add(reason, "does not answer (%s)", problem.bytes);
    return is_away ? "wait" : "doubt";
}

static struct json_object *describe(const struct replicated *source, enum authority_word word)
{
    struct json_object *result = json_object_new_object();
    struct remote_address address = {.host_count = 0};
    TEXT(reason, 2 * TOOL_TREE_WHY_BYTES);
    json_add_text(result, "verdict", judge(source, word, result, &reason));
    json_add_text(result, "reason", reason.length > 0 ? reason.bytes : NULL);
    if (reason.length > 0)
        (void)remote_address_parse(json_text(source->record, "target"), &address, &reason);
    struct json_object *hosts = json_add_array(result, "hosts");
    for (unsigned i = 0; i < address.host_count; i++)
        json_append_text(hosts, address.hosts[i]);
    return result;
}

void authority_ask(const struct replicated *source)
{
    json_object_put(describe(source, AUTHORITY_NO_WORD));
}

struct json_object *authority_check(const char *path, enum authority_word word, struct text *why)
{
    char above[PATH_MAX];
    text_copy(above, sizeof(above), path);
    for (;;) {
        REPLICATED(source, why);
        if (!replicated_open(&source, above))
            return NULL;
        text_copy(above, sizeof(above), source.path);
        *strrchr(above, '/') = '\0';
        if (!replicated_is(&source, ROLE_NONE) || strlen(above) <= strlen(source.volume.name))
            return describe(&source, word);
    }
}
