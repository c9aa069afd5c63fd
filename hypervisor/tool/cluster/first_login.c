// SPDX-License-Identifier: Apache-2.0
// The first administrator of the console, with a random password that is printed once.
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/host/child.h"
#include "base/host/program_answer.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/tool/cluster/cluster_setup.h"
#include "hypervisor/tool/tool.h"

enum { GROUP_BYTES = 6, PASSWORD_BYTES = 4 * GROUP_BYTES };

// Four groups of five characters that do not look alike: 99 bits.
static void make_password(char password[PASSWORD_BYTES])
{
    static const char alphabet[] = "abcdefghjkmnpqrstuvwxyz23456789";
    memset(password, '-', PASSWORD_BYTES);
    for (size_t i = 0; i < PASSWORD_BYTES; i++) {
        if ((i + 1) % GROUP_BYTES != 0)
            password[i] = alphabet[arc4random_uniform(sizeof(alphabet) - 1)];
    }
    password[PASSWORD_BYTES - 1] = '\0';
}

// A stored user cannot have the name of an account, and Debian's cloud images have an "admin".
static const char *choose_name(void)
{
    return getpwnam("admin") == NULL ? "admin" : "cluster-admin";
}

struct known_users {
    bool has_ours;   // from a command that was killed
    bool has_others; // besides root
};

static bool read_users(const char *ours, struct known_users *known)
{
    CLEANUP_JSON struct json_object *users =
        program_ask(CHILD_ARGUMENTS("lunvm-web", "user", "list", "--json"));
    for (size_t i = 0; i < json_length(users); i++) {
        const char *name = json_text(json_at(users, i), "name");
        known->has_ours |= strcmp(name, ours) == 0;
        known->has_others |= strcmp(name, ours) != 0 && strcmp(name, "root") != 0;
    }
    if (users == NULL)
        tool_fail(CODE_PROGRAM_FAILED, "cannot read the console's users");
    return users != NULL;
}

static bool create(const char *user, bool exists)
{
    char password[PASSWORD_BYTES];
    make_password(password);
    if (!cluster_setup_run(
            CHILD_ARGUMENTS("lunvm-web", "user", exists ? "password" : "create", user), password) ||
        !cluster_setup_run(
            CHILD_ARGUMENTS("lunvm-web", "permission", "grant", user, "administrator"), NULL))
        return false;
    struct json_object *login = json_object_new_object();
    json_add_text(login, "user", user);
    json_add_text(login, "password", password);
    if (!tool_outcome_add("login", login))
        tool_say("\nLog in to the console with these. The password is shown only now.\n    user:   "
                 "  %s\n    password: %s\n",
                 user, password);
    (void)fflush(stdout);
    return true;
}

bool first_login_create(struct cluster_setup *setup)
{
    RECORD(record);
    SETUP_PROGRESS(progress);
    struct known_users known = {.has_ours = false};
    if (!setup_progress_take(setup, &record, &progress))
        return false;
    if (progress.has_login)
        return true;
    if (!read_users(progress.first_user, &known))
        return false;
    if (!known.has_ours)
        text_copy(progress.first_user, sizeof(progress.first_user), choose_name());
    if (known.has_others ||
        !cluster_setup_announce(setup, "create the user %s", progress.first_user))
        return true;
    if (!setup_progress_store(&record, &progress) || !create(progress.first_user, known.has_ours))
        return false;
    progress.has_login = true;
    return setup_progress_store(&record, &progress);
}
