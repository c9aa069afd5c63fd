// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/files/vm_notes.h"

#include <errno.h>
#include <fcntl.h>
#include <iconv.h>
#include <stdint.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/files/new_file.h"
#include "hypervisor/vm/vm_glance.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

enum { CONTINUATION_MASK = 0xc0, CONTINUATION = 0x80 };

// False if it had to be cut.
static bool normalize(struct vm_notes *notes, const char *input)
{
    size_t length = 0;
    if (strncmp(input, BYTE_ORDER_MARK, strlen(BYTE_ORDER_MARK)) == 0)
        input += strlen(BYTE_ORDER_MARK);
    const char *end = input + strlen(input);
    while (end > input && (end[-1] == '\n' || end[-1] == '\r'))
        end--;
    for (; input < end && length < VM_NOTES_BYTES_MAX; input++) {
        if (*input != '\r')
            notes->text[length++] = *input;
        else if (input[1] != '\n')
            notes->text[length++] = '\n';
    }
    notes->text[length] = '\0';
    return input == end;
}

// The first byte that is not UTF-8, or NULL.
static const char *find_invalid(char *text)
{
    size_t left = strlen(text), space = (left + 1) * sizeof(wchar_t);
    CLEANUP_FREE char *wide = memory_new(space);
    char *to = wide;
    iconv_t converter = iconv_open("WCHAR_T", "UTF-8");
    if ((intptr_t)converter == -1)
        return NULL;
    iconv(converter, &text, &left, &to, &space);
    iconv_close(converter);
    return left > 0 ? text : NULL;
}

bool vm_notes_parse(struct vm_notes *notes, const char *input, struct text *why)
{
    if (!normalize(notes, input)) {
        text_fail(why, CODE_LIMIT, "the notes are longer than 16 KiB");
        return false;
    }
    const char *invalid = find_invalid(notes->text);
    if (invalid != NULL)
        text_fail(why, CODE_SETTING,
                  "the notes are not valid UTF-8 at byte %td; convert them with iconv(1)",
                  invalid - notes->text + 1);
    return invalid == NULL;
}

const char *vm_notes_summarize(struct vm_notes *notes)
{
    char *line = notes->text + strspn(notes->text, " \t\n");
    size_t length = strcspn(line, "\n");
    if (length > VM_NOTES_SUMMARY_BYTES_MAX)
        length = VM_NOTES_SUMMARY_BYTES_MAX;
    while (length > 0 && ((uint8_t)line[length] & CONTINUATION_MASK) == CONTINUATION)
        length--;
    line[length] = '\0';
    return line;
}

bool vm_notes_read(const struct vm *vm, struct vm_notes *notes, struct text *why)
{
    char bytes[2 * VM_NOTES_BYTES_MAX + 1]; // room for CRLF
    const struct peek_answer *seen = vm_glance_find(vm, PEEK_CONTENT, VM_NOTES, "");
    if (seen != NULL) {
        vm_glance_copy(seen, bytes, sizeof(bytes));
        normalize(notes, bytes);
        return true;
    }
    notes->text[0] = '\0';
    CLEANUP_CLOSE int file = vm_open(vm, VM_NOTES, O_RDONLY, 0);
    if (file == -ENOENT)
        return true;
    ssize_t count = file >= 0 ? read(file, bytes, sizeof(bytes) - 1) : -1;
    if (count < 0) {
        text_fail(why, code_of_errno(errno), "%s/" VM_NOTES ": %s", vm->directory,
                  path_beneath_error_text(-errno));
        return false;
    }
    bytes[count] = '\0';
    normalize(notes, bytes);
    return true;
}

// Those who may read and change the description may do the same with the notes.
static bool fill(int file, const struct vm *vm, const char *text)
{
    size_t length = strlen(text);
    errno = ENOSPC; // of a short write
    return (length == 0 ||
            (write(file, text, length) == (ssize_t)length && write(file, "\n", 1) == 1)) &&
           (fchown(file, vm->origin.owner, vm->origin.group) == 0 || errno == EPERM) &&
           fchmod(file, vm->origin.mode) == 0;
}

bool vm_notes_write(const struct vm *vm, const struct vm_notes *notes, struct text *why)
{
    char path[VM_PATH_BYTES];
    struct new_file file;
    vm_path(vm, VM_NOTES, path);
    bool is_written = new_file_open(&file, path) && fill(file.descriptor, vm, notes->text) &&
                      new_file_publish(&file, true);
    if (!is_written)
        text_fail(why, code_of_errno(errno), "%s: %s", path, path_beneath_error_text(-errno));
    new_file_close(&file);
    return is_written;
}
