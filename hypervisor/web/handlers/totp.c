// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/handlers/totp.h"

#include <ctype.h>
#include <fcntl.h>
#include <liboath/oath.h>
#include <qrencode.h>
#include <string.h>
#include <sys/random.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/web/api/members.h"
#include "hypervisor/web/broker/people_store.h"
#include "hypervisor/web/broker/state.h"

#define USED_STEPS STATE_RUN "/totp-steps" // by the digest of the key

enum { KEY_BYTES = 20, CODE_DIGITS = 6, STEP_S = 30, STEPS_ASIDE = 1, RECORD_MS = 3000 };

// --- a new key -----------------------------------------------------------------------------------

static bool add_picture(struct json_object *key, const char *uri)
{
    QRcode *code = QRcode_encodeString(uri, 0, QR_ECLEVEL_M, QR_MODE_8, 1);
    if (code == NULL)
        return false;
    struct json_object *rows = json_add_array(key, "qr_rows");
    for (int y = 0; y < code->width; y++) {
        TEXT(row, 200);
        for (int x = 0; x < code->width; x++)
            text_add(&row, "%d", code->data[y * code->width + x] & 1);
        json_append_text(rows, row.bytes);
    }
    QRcode_free(code);
    return true;
}

struct json_object *totp_make_key(const char *user)
{
    char bytes[KEY_BYTES];
    CLEANUP_FREE char *letters = NULL;
    TEXT(uri, 500);
    CHECK(getrandom(bytes, sizeof(bytes), 0) == sizeof(bytes));
    if (oath_base32_encode(bytes, sizeof(bytes), &letters, NULL) != OATH_OK)
        return NULL;
    text_add(&uri, "otpauth://totp/lunvm:");
    for (const unsigned char *at = (const unsigned char *)user; *at != '\0'; at++)
        text_add(&uri, isalnum(*at) ? "%c" : "%%%02X", *at);
    text_add(&uri, "?secret=%s&issuer=lunvm", letters);
    CLEANUP_JSON struct json_object *key = json_object_new_object();
    json_add_text(key, "key", letters);
    json_add_text(key, "uri", uri.bytes);
    return add_picture(key, uri.bytes) ? json_object_get(key) : NULL;
}

// --- codes ---------------------------------------------------------------------------------------

int64_t totp_find_step(const char *key, const char *code)
{
    CLEANUP_FREE char *bytes = NULL;
    size_t length;
    uint64_t step;
    TEXT(digits, CODE_DIGITS + 2);
    for (; *code != '\0'; code++) {
        if (!isspace((unsigned char)*code))
            text_add(&digits, "%c", *code);
    }
    if (digits.length != CODE_DIGITS || oath_init() != OATH_OK)
        return -1;
    bool is_right = oath_base32_decode(key, strlen(key), &bytes, &length) == OATH_OK &&
                    oath_totp_validate4(bytes, length, state_time_ms() / 1000, STEP_S, 0,
                                        STEPS_ASIDE, NULL, &step, 0, digits.bytes) >= 0;
    oath_done();
    return is_right ? (int64_t)step : -1;
}

struct use {
    const char *user;
    int64_t step;
};

// Whether it is new to the cluster; NULL if that cannot be told.
static struct json_object *use_in_cluster(const void *context)
{
    const struct use *use = context;
    struct people_store store;
    struct json_object *is_new = NULL;
    TEXT(ignored, 1); // the caller is told that the answer is unknown
    if (people_store_open(&store, &ignored) == 0) {
        struct user *entry = people_get(&store.people, use->user);
        bool is_later = entry != NULL && (uint64_t)use->step > entry->totp_step;
        is_new = json_object_new_object();
        json_add_flag(is_new, "new", is_later);
        if (is_later) {
            entry->totp_step = (uint64_t)use->step;
            people_store_commit(&store, &ignored); // a full volume must not prevent the login
        }
    }
    people_store_close(&store);
    return is_new;
}

static bool use_here(const char *key, int64_t step)
{
    char name[DIGEST_LENGTH + 1];
    CLEANUP_CLOSE int lock = state_lock(USED_STEPS ".lock");
    CLEANUP_JSON struct json_object *steps = state_read_json(AT_FDCWD, USED_STEPS);
    state_digest(key, name);
    if (lock < 0 || step <= member_number(steps, name))
        return false;
    if (steps == NULL)
        steps = json_object_new_object();
    json_add_signed(steps, name, step);
    return state_write_json(AT_FDCWD, USED_STEPS, steps);
}

bool totp_use_step(const struct user *user, int64_t step)
{
    if ((uint64_t)step <= user->totp_step || !use_here(user->totp, step))
        return false;
    CLEANUP_JSON struct json_object *answer =
        background_run(use_in_cluster, &(struct use){user->name, step}, RECORD_MS);
    return answer == NULL || json_flag(answer, "new");
}
