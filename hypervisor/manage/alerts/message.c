// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/alerts/message.h"

#include <limits.h>
#include <openssl/evp.h>
#include <string.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/escape.h"
#include "base/host/clock.h"
#include "base/host/corosync_map.h"
#include "base/host/node_name.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/alerts/destination.h"

enum {
    SUBJECT_BYTES = 160,
    TIME_BYTES = 40,
    CHAT_NOTICES = 10,
    // Services accept more than they show: Slack cuts a text, and a workflow of Teams fails later.
    CHAT_BYTES_MAX = 12000,
    WORD_BYTES = 39,       // whose encoding fits into a line of a header (RFC 2047)
    BASE64_LINE_BYTES = 57 // the same for the body (RFC 2045)
};

struct json_object *message_new_batch(void)
{
    struct json_object *batch = json_object_new_object();
    char host[HOST_NAME_MAX + 1], cluster[NAME_MAX + 1];
    cmap_handle_t cmap;
    node_name_own(host);
    json_add_text(batch, "cluster", host);
    if (cmap_initialize(&cmap) == CS_OK) {
        if (corosync_map_string(cmap, "totem.cluster_name", cluster, sizeof(cluster)))
            json_add_text(batch, "cluster", cluster);
        cmap_finalize(cmap);
    }
    json_add_text(batch, "sender", host);
    json_add_number(batch, "dropped", 0);
    json_add_array(batch, "notices");
    return batch;
}

// --- sentences -----------------------------------------------------------------------------------

bool message_is_resolved(struct json_object *notice)
{
    return strcmp(json_text(notice, "type"), "resolved") == 0;
}

// On one line, whatever the message contains.
static void add_sentence(struct text *line, struct json_object *notice)
{
    text_add(line, "%s: ", message_is_resolved(notice) ? "resolved" : json_text(notice, "level"));
    escape_add(line, json_text(notice, "message"));
    if (!message_is_resolved(notice) && json_string(notice, "detail") != NULL) {
        text_add(line, " (");
        escape_add(line, json_text(notice, "detail"));
        text_add(line, ")");
    }
    if (json_number(notice, "count") > 1)
        text_add(line, " (%llu times)", json_number(notice, "count"));
}

static const char *format_time(uint64_t time_ms, const char *format, char text[TIME_BYTES])
{
    struct tm local;
    if (localtime_r(&(time_t){(time_t)(time_ms / 1000)}, &local) == NULL ||
        strftime(text, TIME_BYTES, format, &local) == 0)
        text[0] = '\0';
    return text;
}

static void print_dropped(FILE *out, struct json_object *batch, const char *end)
{
    if (json_number(batch, "dropped") > 0)
        (void)fprintf(
            out, "%llu more were dropped, because too many were waiting; see `lunfs events`.%s",
            json_number(batch, "dropped"), end);
}

static int urgency_of(struct json_object *notice)
{
    return message_is_resolved(notice) ? 0
                                       : 1 + 2 * level_rank(json_text(notice, "level")) +
                                             (strcmp(json_text(notice, "type"), "firing") == 0);
}

static size_t whole_characters(const char *text, size_t bytes_max)
{
    size_t length = MIN(strlen(text), bytes_max);
    while (length > 0 && (text[length] & 0xc0) == 0x80)
        length--;
    return length;
}

struct json_object *message_find_most_urgent(struct json_object *batch)
{
    struct json_object *first = json_element(batch, "notices", 0);
    for (unsigned i = 1; i < json_count(batch, "notices"); i++) {
        if (urgency_of(json_element(batch, "notices", i)) > urgency_of(first))
            first = json_element(batch, "notices", i);
    }
    return first;
}

void message_add_line(struct text *line, struct json_object *batch, struct json_object *notice)
{
    text_add(line, "[");
    escape_add(line, json_text(batch, "cluster"));
    text_add(line, "] ");
    add_sentence(line, notice);
}

void message_add_shortened(struct text *text, const char *whole, size_t bytes_max)
{
    static const char gap[] = " [...] ";
    const size_t length = strlen(whole), half = (bytes_max - strlen(gap)) / 2;
    if (length <= bytes_max) {
        text_add(text, "%s", whole);
        return;
    }
    const char *end = whole + length - half;
    while ((*end & 0xc0) == 0x80)
        end++;
    text_add(text, "%.*s%s%s", (int)whole_characters(whole, half), whole, gap, end);
}

// --- mail ----------------------------------------------------------------------------------------

static void add_subject(struct text *subject, struct json_object *batch)
{
    unsigned count = json_count(batch, "notices");
    TEXT(line, MESSAGE_LINE_BYTES);
    message_add_line(&line, batch, message_find_most_urgent(batch));
    text_add(subject, "%.*s%s", (int)whole_characters(line.bytes, SUBJECT_BYTES), line.bytes,
             line.length > SUBJECT_BYTES ? "..." : "");
    if (count > 1)
        text_add(subject, " (and %u more)", count - 1);
}

static void print_base64(FILE *out, const char *bytes, size_t length)
{
    unsigned char encoded[2 * BASE64_LINE_BYTES];
    EVP_EncodeBlock(encoded, (const unsigned char *)bytes, (int)length);
    (void)fputs((const char *)encoded, out);
}

// A mail reader would decode a "=?" in plain text.
static void print_subject(FILE *out, struct json_object *batch)
{
    TEXT(subject, MESSAGE_LINE_BYTES);
    add_subject(&subject, batch);
    bool is_plain = strstr(subject.bytes, "=?") == NULL;
    for (const char *at = subject.bytes; *at != '\0'; at++)
        is_plain = is_plain && *at >= ' ' && *at <= '~';
    (void)fputs("Subject:", out);
    if (is_plain)
        (void)fprintf(out, " %s\r\n", subject.bytes);
    for (const char *rest = subject.bytes; !is_plain && *rest != '\0';) {
        size_t length = MAX(whole_characters(rest, WORD_BYTES), 1);
        (void)fputs(" =?UTF-8?B?", out);
        print_base64(out, rest, length);
        (void)fputs("?=\r\n", out);
        rest += length;
    }
}

static void print_details(FILE *out, struct json_object *notice)
{
    static const char *const members[] = {"kind", "host", "vm", "user"};
    char time[TIME_BYTES];
    (void)fprintf(out, "    %s", format_time(json_number(notice, "time_ms"), "%F %T %z", time));
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++) {
        if (json_string(notice, members[i]) != NULL)
            escape_fprintf(out, ", %s %s", members[i], json_text(notice, members[i]));
    }
}

static void print_body(FILE *out, struct json_object *batch)
{
    CLEANUP_FREE char *body = NULL;
    size_t length;
    FILE *text = open_memstream(&body, &length);
    CHECK(text != NULL);
    for (unsigned i = 0; i < json_count(batch, "notices"); i++) {
        TEXT(line, MESSAGE_LINE_BYTES);
        add_sentence(&line, json_element(batch, "notices", i));
        (void)fprintf(text, "%s\r\n", line.bytes);
        print_details(text, json_element(batch, "notices", i));
        (void)fputs("\r\n\r\n", text);
    }
    print_dropped(text, batch, "\r\n\r\n");
    escape_fprintf(text, "Sent by lunvm on %s", json_text(batch, "sender"));
    (void)fputs(".\r\n", text);
    CHECK(fclose(text) == 0);
    for (size_t at = 0; at < length; at += BASE64_LINE_BYTES) {
        print_base64(out, body + at, MIN(length - at, BASE64_LINE_BYTES));
        (void)fputs("\r\n", out);
    }
}

char *message_make_mail(const struct destination *destination, struct json_object *batch)
{
    const char *from = destination->from, *at = strchr(from, '@');
    char *mail = NULL, time[TIME_BYTES];
    size_t length;
    FILE *out = open_memstream(&mail, &length);
    CHECK(out != NULL);
    (void)fprintf(out, "Date: %s\r\nFrom: lunvm <%s>\r\nTo:",
                  format_time(clock_now_ms(CLOCK_REALTIME), "%a, %d %b %Y %T %z", time), from);
    for (size_t i = 0; i < destination->to.count; i++)
        (void)fprintf(out, "%s <%s>", i > 0 ? ",\r\n" : "", destination->to.each[i]);
    (void)fprintf(out, "\r\nMessage-ID: <lunvm.%llx.%x%s>\r\n",
                  (unsigned long long)clock_now_ns(CLOCK_REALTIME), getpid(), at ? at : "@lunvm");
    print_subject(out, batch);
    (void)fputs("Auto-Submitted: auto-generated\r\nMIME-Version: 1.0\r\n"
                "Content-Type: text/plain; charset=utf-8\r\n"
                "Content-Transfer-Encoding: base64\r\n\r\n",
                out);
    print_body(out, batch);
    CHECK(fclose(out) == 0);
    return mail;
}

// --- webhooks ------------------------------------------------------------------------------------

// Slack and its kin take <...> for a mention or a link, and undo these three escapes.
static void print_for_chat(FILE *out, const char *text)
{
    for (; *text != '\0'; text++) {
        const char *entity = *text == '&' ? "&amp;" : *text == '<' ? "&lt;" : "&gt;";
        if (strchr("&<>", *text) != NULL)
            (void)fputs(entity, out);
        else
            (void)fputc(*text, out);
    }
    (void)fputc('\n', out);
}

char *message_make_webhook(struct json_object *batch)
{
    CLEANUP_FREE char *summary = NULL;
    unsigned count = json_count(batch, "notices"), more = 0;
    size_t length;
    FILE *out = open_memstream(&summary, &length);
    CHECK(out != NULL);
    for (unsigned i = 0; i < count; i++) {
        struct json_object *notice = json_element(batch, "notices", i);
        TEXT(line, MESSAGE_LINE_BYTES);
        message_add_line(&line, batch, notice);
        if (i < CHAT_NOTICES || level_rank(json_text(notice, "level")) == RANK_ERROR)
            print_for_chat(out, line.bytes);
        else
            more++;
    }
    if (more > 0)
        (void)fprintf(out, "and %u more\n", more);
    print_dropped(out, batch, "\n");
    CHECK(fclose(out) == 0);
    if (count > 1 && length > CHAT_BYTES_MAX)
        return NULL;
    json_add_text(batch, "text", summary);
    return escape_json(json_object_to_json_string_ext(batch, JSON_C_TO_STRING_PLAIN));
}

// --- services ------------------------------------------------------------------------------------

char *message_make_text(struct json_object *batch)
{
    char *text = NULL;
    size_t length;
    FILE *out = open_memstream(&text, &length);
    CHECK(out != NULL);
    for (unsigned i = 0; i < json_count(batch, "notices"); i++) {
        TEXT(line, MESSAGE_LINE_BYTES);
        message_add_line(&line, batch, json_element(batch, "notices", i));
        (void)fprintf(out, "%s\n", line.bytes);
    }
    print_dropped(out, batch, "\n");
    CHECK(fclose(out) == 0);
    return text;
}

// A TextBlock would be read as Markdown.
static void add_paragraph(struct json_object *body, const char *line)
{
    struct json_object *block = json_append_object(body);
    json_add_text(block, "type", "RichTextBlock");
    struct json_object *run = json_append_object(json_add_array(block, "inlines"));
    json_add_text(run, "type", "TextRun");
    json_add_text(run, "text", line);
}

char *message_make_card(struct json_object *batch)
{
    CLEANUP_FREE char *text = message_make_text(batch);
    CLEANUP_JSON struct json_object *message = json_object_new_object();
    json_add_text(message, "type", "message");
    struct json_object *attachment = json_append_object(json_add_array(message, "attachments"));
    json_add_text(attachment, "contentType", "application/vnd.microsoft.card.adaptive");
    json_add_text(attachment, "contentUrl", NULL);
    struct json_object *card = json_add_object(attachment, "content");
    json_add_text(card, "$schema", "http://adaptivecards.io/schemas/adaptive-card.json");
    json_add_text(card, "type", "AdaptiveCard");
    json_add_text(card, "version", "1.2");
    struct json_object *body = json_add_array(card, "body");
    for (char *rest = text; rest != NULL && *rest != '\0';)
        add_paragraph(body, strsep(&rest, "\n"));
    const char *json = json_object_to_json_string_ext(message, JSON_C_TO_STRING_PLAIN);
    return strlen(json) <= CHAT_BYTES_MAX ? escape_json(json) : NULL;
}
