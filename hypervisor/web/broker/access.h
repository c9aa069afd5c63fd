// SPDX-License-Identifier: Apache-2.0
// What a caller may do with one VM. `caller->role` is the role in the whole cluster, which may be
// ROLE_NONE; a permission on a folder or a tag adds to it.
//
// The worker checks each request by its route's scope (route.h). The handler of a route that
// `is_filtered` asks here what it may show.
#pragma once

#include "hypervisor/web/broker/request.h"

// In a volume's root: the images that every operator may read, and none with only a folder or a tag
// may change.
#define ACCESS_LIBRARY "library"

// --- access.c ------------------------------------------------------------------------------------

// On a VM with this folder, which may be NULL, and this array of tags. Touches no file.
enum role access_role(const struct caller *caller, const char *folder, struct json_object *tags);
// The same for a task, a row of `lunvm list` or another object with "folder" and "tags".
enum role access_role_on(const struct caller *caller, struct json_object *labelled);
// Such an object for the VM in `directory`, which has no links; the caller's. It has no labels if
// they cannot be read, or the directory is hidden, as a snapshot's is.
struct json_object *access_read_labels(const char *directory);
// The same for the request's VM, by its ID. NULL for one that is yet to be made.
struct json_object *access_read_own_labels(const struct request *request);
// The role on the VM with this ID, which was last in `directory`, or NULL.
enum role access_role_by_id(const struct caller *caller, const char *id, const char *directory);
// The same as access_role, from those labels.
enum role access_role_in(const struct caller *caller, const char *directory);
// The highest role that the caller can have for this route.
enum role access_role_for(const struct caller *caller, const struct route *route);
// Adds "permissions" to a Session if the caller has any.
void access_describe(const struct caller *caller, struct json_object *session);

// The worker's check of the role, and of {vm}. On false it has refused the request.
bool access_admit(struct request *request);
// Whether that would still succeed. Takes at most 2 s.
bool access_still_holds(const struct request *request);

// --- access_values.c -----------------------------------------------------------------------------

// On false, each has refused the request.

// The worker's check of the members: those that need the cluster-wide role, folders and tags.
bool access_admit_values(struct request *request);
// For a caller without the route's cluster-wide role: a value that has been confined to `word`.
bool access_admit_word(struct request *request, const struct field *field, const char *word);
// Whether the caller may list this directory, which has no links.
bool access_admit_listing(struct request *request, const char *directory);
// Records the folder and the tags of the request's VM, or of the one that it makes, in its task.
void access_label_task(const struct request *request, struct json_object *task);

// --- access_replies.c ----------------------------------------------------------------------------

// Whether the caller may see an event of `lunfs events --json`. Takes at most 4 s.
bool access_sees_event(const struct caller *caller, struct json_object *event);
// Removes from the reply of a route that `is_filtered` what the caller may not see.
void access_filter_reply(const struct request *request, struct json_object *reply);
