// SPDX-License-Identifier: Apache-2.0
// The recovery kit: one JSON file with all that must be kept outside the cluster to reach its
// places for backups and its other sites. It has keys and passwords. What returns false or NULL has
// put one sentence into `why`.
#pragma once

#include "hypervisor/manage/places/place.h"

struct kit_place {
    struct json_object *stored;
    char name[RECORD_KEY_BYTES];
    struct json_object *record; // of struct place
    char *mount;                // of a directory: "SOURCE on PATH type TYPE"
    // The contents of files, or NULL. The first begins with what ssh has made of all its files.
    char *ssh_config, *known_hosts, *ca;
    struct paths identities; // private keys of ssh
    char *logins; // of the replication jobs that it stands for; NULL if it is a registered place
};

struct kit {
    struct json_object *stored;
    char format[RECORD_NAME_BYTES];
    uint64_t version;
    char cluster[PERSISTENT_ID_BYTES];
    struct layout_list places; // of struct kit_place
};

void kit_release(struct kit *kit);
#define CLEANUP_KIT __attribute__((cleanup(kit_release)))

// Of this cluster, with this host's files. It is the caller's. No place is touched.
struct json_object *kit_collect(struct text *why);
// `file` may be a pipe.
bool kit_read(struct kit *kit, const char *file, struct text *why);
// `job` is an entry of saved_replication_collect.
bool kit_serves_job(const struct kit_place *place, struct json_object *job);
// Writes the files of a place to VOLUME/.lunvm/kit, where every host finds them, and makes its
// record name them.
bool kit_unpack(struct kit_place *place, const char *cluster, const char *volume, struct text *why);
