// SPDX-License-Identifier: Apache-2.0
// All parts of the driver (control/driver.h), called in their order.
#pragma once

#include "hypervisor/engine/qemu/control/driver.h"

enum { PARTS_MAX = 16 };

struct parts {
    struct driver *driver;
    void *owns[PARTS_MAX];
};

void parts_assemble(struct parts *parts, struct driver *driver, struct assembly *assembly);
void parts_serve(struct parts *parts);
bool parts_start(struct parts *parts, struct text *why);
// Takes the files.
void parts_obey(struct parts *parts, const struct message *order, int files[MESSAGE_FILES_MAX]);
void parts_hear(struct parts *parts, const char *event, struct json_object *data);
bool parts_tell(struct parts *parts, struct json_object *facts, struct text *why);
bool parts_leave(struct parts *parts, struct text *why);
void parts_stay(struct parts *parts);
void parts_have_stayed(struct parts *parts);
