// SPDX-License-Identifier: Apache-2.0
// Snapshots of the claims of Kubernetes: of CSI_FOLDER/claims, or of one claim in it (rule 120).
//
// Such a snapshot has the layout of its directory. Each claim is of an instant of its own, so no
// tenant waits for another's files. A tenant's tree is verbatim (tool_clone_tree.h).
// Functions that return false have put the reason into `why`.
#pragma once

#include "fs/trees/tool_tree.h"

// Of one claim. Replication carries no more.
enum { TOOL_CLAIMS_DEPTH_MAX = 250, TOOL_CLAIMS_NAMES_MAX = 1000000 };

// Why a snapshot of them is not put back in their place: they would lack their quotas.
#define TOOL_CLAIMS_NEED_IMPORT "claims of Kubernetes are restored only with `lunfs-csi import`"

enum tool_claims_scope { TOOL_CLAIMS_NONE, TOOL_CLAIMS_ONE, TOOL_CLAIMS_ALL };

// Which claims the directory is. A copy of them is none.
bool tool_claims_find(const struct tool_directory *directory, enum tool_claims_scope *scope,
                      struct text *why);
// Fills a staging directory of tool_clone_stage. A claim that is deleted meanwhile is left out. If
// `lacking` is not NULL, one of several that cannot be cloned gets only its record, and the reason
// is added there.
bool tool_claims_fill(const struct tool_directory *directory, enum tool_claims_scope scope,
                      const struct tool_directory *staged, struct text *lacking, struct text *why);
// Makes the files of such a copy immutable. Those with several names stay as they are, because
// tool_tree_remove would refuse them.
bool tool_claims_protect(const struct tool_directory *copy, struct text *why);
// Removes a directory that holds a tenant's tree, whatever its depth and its flags; true also if
// there is none. Sets errno if it fails.
bool tool_claims_remove(const struct tool_directory *parent, const char *name, struct text *why);
// As path_beneath_open for one name of a tenant's tree. All its users are that tenant, so a file
// may have a hard link in another's directory.
int tool_claims_open(int directory, const char *name, int flags);
