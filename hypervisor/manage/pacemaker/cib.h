// SPDX-License-Identifier: Apache-2.0
// Pacemaker's cluster information base, through its own tools. A copy is read, changed in memory,
// and committed as one patch of only the changed elements. So a change is atomic, and keeps what
// others have changed meanwhile.
#pragma once

#include "hypervisor/manage/pacemaker/xml.h"

#define CIB_PARAMETERS  "instance_attributes"
#define CIB_META        "meta_attributes"
#define CIB_UTILIZATION "utilization"

struct cib {
    struct xml *root; // NULL: it has not been read
    struct xml *options, *nodes, *resources, *constraints, *status;
    struct xml *patch;
};

// All that return false, or NULL, put a sentence into `why`.
bool cib_read(struct cib *cib, struct text *why);
// Also succeeds, and leaves it unread, if this host runs no Pacemaker or the user is not root.
bool cib_read_if_running(struct cib *cib, struct text *why);
// Only the cluster's properties, and what is about one resource: it and its group or clone, the
// constraints whose `rsc` it is, and, as the children of `status`, its history on each host and the
// transient attributes of `host`, which may be NULL. It must not be committed. Pacemaker prints and
// compresses all that is asked for, so with many VMs this is far cheaper than cib_read.
bool cib_read_excerpt(struct cib *cib, const char *id, const char *host, struct text *why);
// Whether neither the configuration nor the status has changed since `cib` was read. Cheap.
bool cib_is_current(const struct cib *cib);
// The same, by a result of cib_read_version.
bool cib_has_version(const struct cib *cib, const struct xml *version);
// With the changes that are not committed.
void cib_copy(struct cib *copy, const struct cib *cib);
// For changes that a copy has committed.
void cib_forget_changes(struct cib *cib);
// cib_read for a document that has been parsed, which it takes over. False for NULL.
bool cib_adopt(struct cib *cib, struct xml *root, struct text *why);
// Only the root element, with the version, for xml_free; NULL if Pacemaker does not run.
struct xml *cib_read_version(void);
// Only that constraint, for xml_free; NULL if there is none. Much cheaper than all of a large CIB.
struct xml *cib_read_location(const char *id);
// Also of a zeroed one.
void cib_release(struct cib *cib);
// Does nothing without changes.
bool cib_commit(struct cib *cib, struct text *why);
// Commits only if nobody has changed the configuration since it was read.
enum cib_outcome { CIB_DONE, CIB_OUTDATED, CIB_REFUSED };
enum cib_outcome cib_commit_exactly(struct cib *cib, struct text *why);
// Each host applies an exact commit to its own copy, and one that is behind refuses it. Pacemaker
// renews such a copy, unless it is the coordinator's (rule 83). Returns whether that one was behind
// this host's, and has been replaced with it. `why` gets a sentence only if that has failed.
bool cib_renew_coordinator(const char *coordinator, struct text *why);

// A new child, which is committed with everything below it. Its id is the second attribute string.
struct xml *cib_add(struct xml *parent, const char *name, const char *const *attributes);
void cib_set_attribute(struct xml *element, const char *name, const char *value);
// Does nothing for NULL.
void cib_remove(struct cib *cib, struct xml *element);

// The value of `name` in any of the owner's sets of that kind; NULL if there is none.
const char *cib_get(const struct xml *owner, const char *kind, const char *name);
// A NULL value removes it.
void cib_set(struct cib *cib, struct xml *owner, const char *kind, const char *name,
             const char *value);
// The same for cluster properties.
const char *cib_get_option(const struct cib *cib, const char *name);
void cib_set_option(struct cib *cib, const char *name, const char *value);
// Pacemaker's spellings of true and false; NULL is neither.
bool cib_is_true(const char *value);
bool cib_is_false(const char *value);

// The element of the nodes section, or NULL.
struct xml *cib_find_node(const struct cib *cib, const char *host);
// The element of the status section, or NULL.
const struct xml *cib_find_state(const struct cib *cib, const char *host);
// Whether Pacemaker runs on that host; and has joined, which it does again after each election.
bool cib_node_is_up(const struct cib *cib, const char *host);
bool cib_node_is_online(const struct cib *cib, const char *host);
// Whether a host has failed that Pacemaker has not fenced yet.
bool cib_awaits_fence(const struct cib *cib);
bool cib_node_is_standby(const struct cib *cib, const char *host);
const char *cib_get_transient(const struct cib *cib, const char *host, const char *name);
// Sets a node attribute until that host's Pacemaker stops; a NULL value removes it. A NULL host is
// this one.
bool cib_set_transient(const char *host, const char *name, const char *value, struct text *why);

// The output of crm_mon, for xml_free: where each resource runs, and what has failed.
struct xml *cib_read_monitor(struct text *why);

#define CLEANUP_CIB __attribute__((cleanup(cib_release)))
