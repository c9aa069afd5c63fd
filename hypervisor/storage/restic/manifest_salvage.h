// SPDX-License-Identifier: Apache-2.0
// Rebuilds the manifest of bands.h from the directories of a backup.
#pragma once

struct json_object;
struct paths;

// The result is the caller's. Its files are "rebuilt": a band that they lack may be lost, and not a
// hole. Adds a warning for each file whose size is unknown.
struct json_object *manifest_salvage(const char *backup, struct paths *warnings);
