// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/cluster/cluster_setup.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/command.h"
#include "hypervisor/store/record_file.h"
#include "hypervisor/tool/tool.h"

static const struct layout progress_layout =
    LAYOUT(struct setup_progress, LAYOUT_MEMBER(struct setup_progress, version, LAYOUT_NUMBER),
           LAYOUT_MEMBER(struct setup_progress, first_user, LAYOUT_TEXT),
           LAYOUT_MEMBER(struct setup_progress, has_login, LAYOUT_FLAG),
           LAYOUT_MEMBER(struct setup_progress, has_ha, LAYOUT_FLAG));

bool cluster_setup_announce(struct cluster_setup *setup, const char *format, ...)
{
    TEXT(sentence, SETUP_WHY_BYTES);
    va_list arguments;
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    json_append_text(setup->actions, sentence.bytes);
    tool_say("%s%s", setup->is_dry_run ? "would " : "", sentence.bytes);
    (void)fflush(stdout);
    return !setup->is_dry_run;
}

bool cluster_setup_fail(const struct text *why)
{
    tool_fail(code_or(why, CODE_FAILED), "%s. Correct that, and repeat this command", why->bytes);
    return false;
}

bool cluster_setup_run(const char *const *arguments, const char *input)
{
    TEXT(why, SETUP_WHY_BYTES);
    return command_run(arguments, input, NULL, &why) || cluster_setup_fail(&why);
}

void setup_progress_release(struct setup_progress *progress)
{
    layout_release(&progress_layout, progress);
}

bool setup_progress_take(const struct cluster_setup *setup, struct record *record,
                         struct setup_progress *progress)
{
    TEXT(why, SETUP_WHY_BYTES);
    progress->version = RECORD_VERSION;
    if (!(setup->is_dry_run ? record_find : record_take_any)(record, &setup_records,
                                                             setup_records.only_name, &why))
        return cluster_setup_fail(&why);
    return record->value == NULL || record_decode(record, &progress_layout, progress, &why) ||
           cluster_setup_fail(&why);
}

bool setup_progress_store(struct record *record, const struct setup_progress *progress)
{
    TEXT(why, SETUP_WHY_BYTES);
    return record_store(record, &progress_layout, progress, &why) || cluster_setup_fail(&why);
}
