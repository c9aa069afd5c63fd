// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/control/assembly.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/engine/qemu/control/slot_window.h"
#include "hypervisor/errors/codes.h"

enum { COPY_BYTES_MAX = 1 << 30, COPY_STEP_BYTES = 1 << 24 };

struct name name_of(const char *kind, unsigned number)
{
    struct name name;
    snprintf(name.text, sizeof(name.text), "%s%u", kind, number);
    return name;
}

void assembly_deinit(struct assembly *assembly)
{
    while (assembly->argument_count > 0)
        free(assembly->arguments[--assembly->argument_count]);
    while (assembly->file_count > 0)
        close(assembly->files[--assembly->file_count]);
    while (assembly->device_count > 0)
        free(assembly->devices[--assembly->device_count]);
    while (assembly->link_count > 0) {
        free(assembly->links[--assembly->link_count].path);
        free(assembly->links[assembly->link_count].target);
    }
}

void assembly_fail(struct assembly *assembly, int code, const char *format, ...)
{
    va_list arguments;
    if (assembly->has_failed)
        return;
    assembly->has_failed = true;
    text_set_code(assembly->why, code);
    va_start(arguments, format);
    text_add_arguments(assembly->why, format, arguments);
    va_end(arguments);
}

// --- the command line ----------------------------------------------------------------------------

static char *copy_text(const char *text)
{
    char *copy = strdup(text);
    CHECK(copy != NULL);
    return copy;
}

void assembly_add_argument(struct assembly *assembly, const char *argument)
{
    CHECK(assembly->monitor == NULL && assembly->argument_count < ASSEMBLY_ARGUMENTS_MAX);
    assembly->arguments[assembly->argument_count++] = copy_text(argument);
}

void assembly_add_option(struct assembly *assembly, const char *option, const char *format, ...)
{
    CLEANUP_FREE char *value = NULL;
    va_list arguments;
    va_start(arguments, format);
    CHECK(vasprintf(&value, format, arguments) >= 0);
    va_end(arguments);
    assembly_add_argument(assembly, option);
    assembly_add_argument(assembly, value);
}

// False with errno.
static bool copy_file(int from, int to)
{
    ssize_t count;
    for (size_t done = 0; (count = sendfile(to, from, NULL, COPY_STEP_BYTES)) > 0;) {
        done += (size_t)count;
        errno = EFBIG;
        if (done > COPY_BYTES_MAX)
            return false;
    }
    return count == 0;
}

struct name assembly_copy_file(struct assembly *assembly, const char *title, const char *path)
{
    struct name name;
    CLEANUP_CLOSE int file = path_named_open(path, O_RDONLY, 0);
    CLEANUP_CLOSE int copy = file >= 0 ? memfd_create(title, MFD_CLOEXEC) : -1;
    if (copy < 0 || !copy_file(file, copy))
        assembly_fail(assembly, CODE_BOOT_FILE, "%s: %s", path, path_beneath_error_text(-errno));
    snprintf(name.text, sizeof(name.text), "/proc/self/fd/%.10s",
             assembly_add_file(assembly, copy).text);
    return name;
}

void assembly_add_copy(struct assembly *assembly, const char *option, const char *path)
{
    assembly_add_option(assembly, option, "%s",
                        assembly_copy_file(assembly, option + 1, path).text);
}

void assembly_allow_device(struct assembly *assembly, const char *path)
{
    for (unsigned i = 0; i < assembly->device_count; i++) {
        if (strcmp(assembly->devices[i], path) == 0)
            return;
    }
    CHECK(assembly->monitor == NULL && assembly->device_count < ASSEMBLY_DEVICES_MAX);
    assembly->devices[assembly->device_count++] = copy_text(path);
}

void assembly_add_link(struct assembly *assembly, const char *path, const char *target)
{
    CHECK(assembly->monitor == NULL && assembly->link_count < ASSEMBLY_DEVICES_MAX);
    assembly->links[assembly->link_count].path = copy_text(path);
    assembly->links[assembly->link_count++].target = copy_text(target);
}

// --- either way ----------------------------------------------------------------------------------

static void call(struct assembly *assembly, const char *command, struct json_object *arguments)
{
    if (assembly->has_failed)
        json_object_put(arguments);
    else
        assembly->has_failed = !monitor_do(assembly->monitor, command, arguments, assembly->why);
}

void assembly_add(struct assembly *assembly, enum assembly_kind kind, struct json_object *members)
{
    static const struct {
        const char *option, *command;
    } ways[] = {[ASSEMBLY_DEVICE] = {"-device", "device_add"},
                [ASSEMBLY_NETDEV] = {"-netdev", "netdev_add"},
                [ASSEMBLY_BLOCKDEV] = {"-blockdev", "blockdev-add"},
                [ASSEMBLY_OBJECT] = {"-object", "object-add"}};
    if (assembly->monitor != NULL) {
        call(assembly, ways[kind].command, members);
        return;
    }
    assembly_add_argument(assembly, ways[kind].option);
    assembly_add_argument(assembly,
                          json_object_to_json_string_ext(members, JSON_C_TO_STRING_NOSLASHESCAPE));
    json_object_put(members);
}

static void add_on_bus(struct assembly *assembly, const char *bus, unsigned slot,
                       struct json_object *members)
{
    TEXT(address, 8);
    text_add(&address, "0x%x", slot);
    json_add_text(members, "bus", bus);
    json_add_text(members, "addr", address.bytes);
    assembly_add(assembly, ASSEMBLY_DEVICE, members);
}

void assembly_add_in_slot(struct assembly *assembly, unsigned slot, struct json_object *members)
{
    if (!assembly->has_failed && assembly->monitor != NULL &&
        !slot_window_has_space(assembly->monitor, json_text(members, "driver")))
        assembly_fail(assembly, CODE_LIMIT, "the guest has no PCI address space left for slot %u",
                      slot);
    json_add_text(members, "id", name_of("slot", slot).text);
    add_on_bus(assembly, "slots", slot, members);
}

void assembly_add_to_root(struct assembly *assembly, enum root_slot slot,
                          struct json_object *members)
{
    add_on_bus(assembly, "pcie.0", slot, members);
}

// QEMU replaces a descriptor of the same name that no command has used.
struct name assembly_add_file(struct assembly *assembly, int file)
{
    if (assembly->monitor != NULL && file >= 0) {
        const struct name name = name_of("file", (unsigned)file);
        assembly->has_failed =
            assembly->has_failed ||
            !monitor_give_file(assembly->monitor, name.text, file, assembly->why);
        return name;
    }
    int copy = file >= 0 ? fcntl(file, F_DUPFD_CLOEXEC, 0) : -1;
    if (copy < 0) {
        assembly_fail(assembly, CODE_HOST_RESOURCES, "cannot open a file for QEMU: %s",
                      strerror(errno));
        return name_of("", 0);
    }
    CHECK(assembly->file_count < JAIL_FILES_MAX);
    assembly->files[assembly->file_count] = copy;
    return name_of("", JAIL_FIRST_FILE + assembly->file_count++);
}

void assembly_add_socket(struct assembly *assembly, const char *id, int socket, bool is_listening)
{
    const struct name file = assembly_add_file(assembly, socket);
    if (assembly->monitor == NULL) {
        assembly_add_option(assembly, "-chardev", "socket,id=%s,fd=%s%s", id, file.text,
                            is_listening ? ",server=on,wait=off" : "");
        return;
    }
    struct json_object *address =
        MEMBERS(STRING("type", "fd"), OBJECT("data", MEMBERS(STRING("str", file.text))));
    struct json_object *data = MEMBERS(OBJECT("addr", address), FLAG("server", is_listening));
    call(assembly, "chardev-add",
         MEMBERS(STRING("id", id),
                 OBJECT("backend", MEMBERS(STRING("type", "socket"), OBJECT("data", data)))));
}

int assembly_add_pair(struct assembly *assembly, const char *id)
{
    int pair[2] = {-1, -1};
    socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair);
    assembly_add_socket(assembly, id, pair[1], false);
    cleanup_close_descriptor(&pair[1]);
    return pair[0];
}
