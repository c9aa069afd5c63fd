// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/encryption/passphrase.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/random.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/encryption/secret_tool.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

enum { KEY_DIGITS = 40, GROUP_DIGITS = 5, KEY_TEXT_BYTES = 48 };
enum { FILE_BYTES_MAX = 8192, PASSPHRASE_BYTES_MIN = 12, WHY_BYTES = 1024 };

static char *group(const char digits[KEY_DIGITS])
{
    char *key = memory_new(KEY_TEXT_BYTES), *end = key;
    for (size_t i = 0; i < KEY_DIGITS; i++) {
        if (i > 0 && i % GROUP_DIGITS == 0)
            *end++ = '-';
        *end++ = (char)tolower((unsigned char)digits[i]);
    }
    return key;
}

char *passphrase_generate(void)
{
    unsigned char random[KEY_DIGITS / 2];
    TEXT(digits, KEY_DIGITS + 1);
    CHECK(getrandom(random, sizeof(random), 0) == sizeof(random));
    for (size_t i = 0; i < sizeof(random); i++)
        text_add(&digits, "%02x", random[i]);
    return group(digits.bytes);
}

// A recovery key may be typed in capitals, and with other or no separators. For secret_free.
static char *normalize(const char *line)
{
    char digits[KEY_DIGITS];
    size_t count = 0;
    const char *at = line;
    for (; *at != '\0'; at++) {
        if (isxdigit((unsigned char)*at) && count < KEY_DIGITS)
            digits[count++] = *at;
        else if (strchr("- \t", *at) == NULL)
            break;
    }
    char *passphrase = *at == '\0' && count == KEY_DIGITS ? group(digits) : strdup(line);
    CHECK(passphrase != NULL);
    return passphrase;
}

// A pipe can be read only once, and a join may need it for several volumes.
static const char *read_key_file(const char *path)
{
    static char content[FILE_BYTES_MAX + 1];
    static bool is_read;
    if (!is_read) {
        FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
        size_t length = file != NULL ? fread(content, 1, sizeof(content), file) : 0;
        int error = file == NULL || ferror(file) ? errno : 0;
        if (file != NULL && file != stdin)
            (void)fclose(file);
        if (error != 0 || length > FILE_BYTES_MAX || strlen(content) != length) {
            tool_fail(0, "%s: %s", path,
                      error != 0 ? strerror(error) : "it is not UTF-8 text of at most 8 KiB");
            return NULL;
        }
        is_read = true;
    }
    return content + (strncmp(content, BYTE_ORDER_MARK, 3) == 0 ? 3 : 0);
}

// Lines, for secret_free.
static char *read_lines(const struct cli_call *call, const char *prompt)
{
    const char *path = cli_value(call, "key-file");
    CLEANUP_CLOSE int terminal = path == NULL ? open("/dev/tty", O_RDWR | O_CLOEXEC) : -1;
    if (path == NULL && terminal < 0) {
        tool_fail(0, "there is no terminal to ask for the %s; use --key-file", prompt);
        return NULL;
    }
    TEXT(question, PATH_MAX);
    text_add(&question, "Type the %s: ", prompt);
    const char *lines = path != NULL ? read_key_file(path) : getpass(question.bytes);
    return lines != NULL ? strdup(lines) : NULL;
}

char *passphrase_read_new(const struct cli_call *call)
{
    CLEANUP_SECRET char *lines = read_lines(call, "new passphrase");
    CLEANUP_SECRET char *again = lines != NULL ? read_lines(call, "same again") : NULL;
    if (again == NULL)
        return NULL;
    char *rest = NULL;
    bool differs = strcmp(lines, again) != 0;
    const char *line = strtok_r(lines, "\r\n", &rest);
    if (differs)
        tool_fail(0, "the passphrases differ; nothing was changed");
    else if (line == NULL || strlen(line) < PASSPHRASE_BYTES_MIN ||
             strtok_r(NULL, "\r\n", &rest) != NULL)
        tool_fail(0, "a passphrase is one line of at least %d bytes; nothing was changed",
                  PASSPHRASE_BYTES_MIN);
    else
        return normalize(line);
    return NULL;
}

static bool ask_for_key(const struct cli_call *call, const struct luks_lun *first,
                        struct host_key *key)
{
    TEXT(prompt, PATH_MAX);
    TEXT(why, WHY_BYTES);
    text_add(&prompt, "recovery key or passphrase of %s", first->path);
    CLEANUP_SECRET char *lines = read_lines(call, prompt.bytes);
    if (lines == NULL)
        return false;
    text_add(&why, "no key was given");
    for (char *rest = lines, *line; (line = strsep(&rest, "\r\n")) != NULL;) {
        CLEANUP_SECRET char *passphrase = normalize(line);
        if (*line == '\0')
            continue;
        text_init(&why, why.bytes, why.capacity);
        if (luks_recover_key(first, passphrase, key, &why))
            return true;
    }
    return tool_fail(0, "cannot unlock %s: %s", first->path, why.bytes);
}

bool passphrase_obtain_key(const struct cli_call *call, const struct luks_lun *lun,
                           struct host_key *key, bool *is_stored)
{
    TEXT(why, WHY_BYTES);
    *is_stored = host_key_load(key, lun->key_id, &why) && luks_check_key(lun, key, &why);
    if (*is_stored)
        return true;
    if (!luks_lun_is_first(lun))
        return tool_fail(0, "cannot unlock %s: %s. Unlock the volume's first LUN instead",
                         lun->path, why.bytes);
    if (host_key_kind(lun->key_id) != NULL)
        tool_warn("%s: this host's key does not work: %s", lun->path, why.bytes);
    return ask_for_key(call, lun, key);
}
