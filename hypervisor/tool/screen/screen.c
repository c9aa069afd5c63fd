// SPDX-License-Identifier: Apache-2.0
// lunvm screenshot and lunvm sendkey.
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>

#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/link/screen/screen_files.h"
#include "hypervisor/link/screen/screen_keys.h"
#include "hypervisor/link/viewing/screen_link.h"
#include "hypervisor/storage/cloud_init/user_text.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/catalog/delete_protection.h"
#include "hypervisor/vm/catalog/vm_uses.h"

enum { FILE_CHARACTERS_MAX = 16384, WHY_BYTES = PATH_MAX + 500, DELAY_MS = 30 };

// A link with a frame of its own.
struct session {
    struct screen_link link;
    struct screen_files files;
    struct screen_frame *frame;
};

static bool open_session(struct session *session, const struct vm *vm, struct text *why)
{
    *session = (struct session){.frame = NULL};
    if (!screen_files_open(&session->files, why))
        return false;
    session->frame = screen_frame_map(session->files.frame, true);
    if (session->frame == NULL) {
        text_fail(why, CODE_HOST_RESOURCES, "cannot map the screen's memory: %s", strerror(errno));
        return false;
    }
    return tool_check_screen(vm, why) && screen_link_open(&session->link, vm, why) &&
           screen_link_capture(&session->link, session->frame);
}

static void close_session(struct session *session)
{
    screen_link_close(&session->link);
    screen_frame_unmap(session->frame);
    screen_files_close(&session->files);
}

bool tool_check_screen(const struct vm *vm, struct text *why)
{
    if (vm->machine.hardware.display == HARDWARE_DISPLAY_NONE)
        text_fail(why, CODE_NO_DEVICE,
                  "%s: the VM has no screen; use `lunvm console`, or stop the VM and add one with "
                  "`lunvm set --display vga`",
                  vm->name);
    return vm->machine.hardware.display != HARDWARE_DISPLAY_NONE;
}

// --- screenshot ----------------------------------------------------------------------------------

static bool draw(const struct vm *vm, int image, struct text *why)
{
    struct session session;
    int helper = open_session(&session, vm, why)
                     ? screen_helper_start(&session.files, SCREEN_JOB_PNG, image, NULL, why)
                     : -1;
    bool is_drawn = helper >= 0 && screen_helper_wait(helper);
    if (helper >= 0 && !is_drawn)
        text_fail(why, CODE_SCREEN, "%s: lunvm-vnc failed to draw the screen", vm->name);
    close_session(&session);
    return is_drawn;
}

// False with errno.
static bool copy_image(int image, int output)
{
    char bytes[1 << 16];
    ssize_t count;
    for (off_t at = 0; (count = pread(image, bytes, sizeof(bytes), at)) > 0; at += count) {
        count = TEMP_FAILURE_RETRY(write(output, bytes, (size_t)count));
        if (count < 0)
            return false;
    }
    return count == 0;
}

// The file is not touched before the image is complete, and the helper never gets it.
static int take_screenshot(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, WHY_BYTES);
    TEXT(named, NAME_MAX + 8);
    text_add(&named, "%s.png", vm->name);
    const char *path = options->second != NULL ? options->second : named.bytes;
    bool prints = strcmp(path, "-") == 0;
    if (prints && tool_is_given(options, "json"))
        return tool_refuse("--json and the image cannot share standard output; name a file");
    if (prints && isatty(STDOUT_FILENO))
        return tool_refuse("standard output is a terminal; redirect it, or name a file");
    CLEANUP_FREE char *replaced = prints ? NULL : realpath(path, NULL);
    if (replaced != NULL && !mount_type_is_foreign(replaced) &&
        (!vm_uses_check_none(&(struct vm_uses_query){.path = replaced}, &why) ||
         !delete_protection_check_file(replaced, &why)))
        return tool_fail_why(CODE_SCREEN, &why);
    CLEANUP_CLOSE int image = memfd_create("screenshot", MFD_CLOEXEC);
    if (image < 0)
        return tool_fail(CODE_HOST_RESOURCES, "cannot create the image: %s", strerror(errno));
    if (!draw(vm, image, &why))
        return tool_fail_why(CODE_SCREEN, &why);
    CLEANUP_CLOSE int output =
        prints ? dup(STDOUT_FILENO) : path_named_open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    if (output < 0)
        return tool_fail(code_of_errno(output), "%s: %s", path, path_beneath_error_text(output));
    if (!copy_image(image, output))
        return tool_fail(code_of_errno(errno), "%s: %s", path, strerror(errno));
    if (options->second == NULL)
        tool_say("Saved the screen as %s.", path);
    return TOOL_EXIT_OK;
}

// --- sendkey -------------------------------------------------------------------------------------

static bool press(struct screen_link *link, const struct screen_chord *chord, uint64_t delay_ms)
{
    bool is_sent = true;
    for (unsigned i = 0; i < 2 * chord->count && is_sent; i++) {
        bool is_down = i < chord->count;
        const struct screen_input input = {.kind = is_down ? SCREEN_KEY_DOWN : SCREEN_KEY_UP,
                                           .key =
                                               chord->keys[is_down ? i : 2 * chord->count - 1 - i]};
        is_sent = screen_link_send(link, &input);
    }
    poll(NULL, 0, (int)delay_ms);
    return is_sent;
}

// What is to be typed, which the caller frees. NULL with a sentence in `why`.
static char *read_text(const struct cli_call *call, struct text *why)
{
    const char *file = cli_value(call, "file");
    struct user_text text;
    if (file == NULL) {
        const char *given = cli_has(call, "text") ? cli_value(call, "text") : "";
        size_t size = strlen(given) + 1;
        return memcpy(memory_new(size), given, size);
    }
    if (!user_text_read(&text, strcmp(file, "-") == 0 ? "/dev/stdin" : file, why))
        return NULL;
    if (!text.is_binary && text.length <= FILE_CHARACTERS_MAX)
        return text.bytes;
    text_fail(why, CODE_LIMIT, "the text has a zero byte, or more than %d characters",
              FILE_CHARACTERS_MAX);
    free(text.bytes);
    return NULL;
}

// Nothing is typed unless all of it can be.
static int check_keys(const struct cli_call *call, const char *text)
{
    struct screen_chord chord;
    if (cli_has(call, "text") && cli_has(call, "file"))
        return tool_refuse("give either --text or --file, not both");
    if (!cli_has(call, "text") && !cli_has(call, "file") && call->operand_count < 2)
        return tool_refuse("nothing to send: name a key, or give --text");
    for (size_t i = 0; text[i] != '\0'; i++) {
        if (!screen_chord_of_character((uint8_t)text[i], 0, &chord))
            return tool_refuse("cannot type character %zu of %s: a US keyboard has only "
                               "printable ASCII characters, tab and newline",
                               i + 1, cli_has(call, "text") ? "--text" : "the text");
    }
    for (int i = 1; i < call->operand_count; i++) {
        if (!screen_chord_parse(call->operands[i], &chord))
            return tool_refuse("unknown key '%.60s' (examples: a, enter, f2, ctrl-alt-delete); "
                               "type words with --text",
                               call->operands[i]);
    }
    return TOOL_EXIT_OK;
}

static bool send_all(struct session *session, const struct cli_call *call, const char *text,
                     uint64_t delay_ms)
{
    struct screen_chord chord;
    // A modifier that a viewer holds would change the text.
    bool is_sent = *text == '\0' ||
                   screen_link_send(&session->link, &(struct screen_input){.kind = SCREEN_RELEASE});
    for (const char *next = text; *next != '\0' && is_sent; next++)
        is_sent = screen_chord_of_character((uint8_t)*next, session->frame->picture.leds, &chord) &&
                  press(&session->link, &chord, delay_ms);
    for (int i = 1; i < call->operand_count && is_sent; i++)
        is_sent = screen_chord_parse(call->operands[i], &chord) &&
                  press(&session->link, &chord, delay_ms);
    return is_sent && screen_link_capture(&session->link, session->frame); // confirms the keys
}

static int send_keys(struct vm *vm, const struct tool_options *options)
{
    static const struct value_rule rule = {
        .name = "--delay", .example = "50ms", .bare_unit = 1, .max = 10000};
    const struct cli_call *call = options->call;
    struct session session;
    uint64_t delay_ms = DELAY_MS;
    TEXT(why, WHY_BYTES);
    if (cli_has(call, "delay") &&
        !value_parse_duration(cli_value(call, "delay"), &rule, &delay_ms, &why))
        return tool_refuse("%s", why.bytes);
    CLEANUP_FREE char *text = read_text(call, &why);
    int status = text != NULL ? check_keys(call, text) : tool_fail_why(CODE_SCREEN, &why);
    if (status != TOOL_EXIT_OK)
        return status;
    if (!open_session(&session, vm, &why))
        status = tool_fail_why(CODE_SCREEN, &why);
    else if (!send_all(&session, call, text, delay_ms))
        status = tool_fail(code_or(&why, CODE_SCREEN), "%s: some keys may not have arrived: %s",
                           vm->name, why.bytes);
    close_session(&session);
    return status;
}

// --- command line --------------------------------------------------------------------------------

static int run_screenshot(const struct cli_call *call)
{
    return tool_on_vm(call, take_screenshot);
}

static int run_sendkey(const struct cli_call *call)
{
    return tool_on_vm(call, send_keys);
}

const struct cli_command tool_screenshot_command = {
    .name = "screenshot",
    .operands = "NAME [FILE]",
    .summary = "Save the screen of a VM as a PNG image",
    .notes = "FILE is NAME.png by default, and - is standard output.",
    .examples = "lunvm screenshot web /tmp/web.png\n",
    .options = {tool_outcome_options},
    .run = run_screenshot,
};

const struct cli_command tool_sendkey_command = {
    .name = "sendkey",
    .operands = "NAME [KEY...]",
    .summary = "Press keys on the keyboard of a VM",
    .notes = "A KEY is a character or a name such as enter, esc, tab, space, up, pgdn or f2, or "
             "several of them joined by '-'. The guest must use the US layout.",
    .examples = "lunvm sendkey web ctrl-alt-delete\n"
                "lunvm sendkey web --text root enter\n",
    .options = {CLI_OPTIONS({.name = "text", .value = "TEXT", .help = "Type this before the keys"},
                            {.name = "file",
                             .value = "FILE",
                             .help = "Type this file instead, which keeps a password out of the "
                                     "process list; - is standard input"},
                            {.name = "delay",
                             .value = "TIME",
                             .help = "Pause after each key (default: 30ms)"}),
                tool_outcome_options},
    .run = run_sendkey,
};
