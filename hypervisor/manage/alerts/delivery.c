// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/alerts/delivery.h"

#include "base/cleanup.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/alerts/apprise.h"
#include "hypervisor/manage/alerts/destination.h"
#include "hypervisor/manage/alerts/message.h"
#include "hypervisor/manage/alerts/pagerduty.h"
#include "hypervisor/manage/alerts/smtp.h"
#include "hypervisor/manage/alerts/transfer.h"

// Takes `made` over, which is NULL if the batch does not fit.
static enum delivery post(const struct destination *destination, const char *url, char *made,
                          struct text *why)
{
    CLEANUP_FREE char *body = made;
    if (body != NULL)
        return transfer_post(destination, url, body, why);
    text_fail(why, CODE_DELIVERY, "the notices do not fit into one message");
    return DELIVERY_REJECTED;
}

enum delivery delivery_send(struct json_object *stored, struct json_object *batch, bool is_strict,
                            struct text *why)
{
    DESTINATION(destination);
    struct pagerduty service;
    if (!destination_read(stored, &destination, why))
        return DELIVERY_FAILED;
    if (destination_is(&destination, "mail"))
        return smtp_send(&destination, batch, is_strict, why);
    if (destination_is(&destination, "webhook"))
        return post(&destination, destination.url, message_make_webhook(batch), why);
    if (destination_is(&destination, "teams"))
        return post(&destination, destination.service_url, message_make_card(batch), why);
    if (destination_is(&destination, "apprise"))
        return apprise_send(&destination, batch, why);
    if (!destination_is(&destination, "pagerduty"))
        text_fail(why, CODE_OTHER_RELEASE, "its type '%s' needs a later release", destination.type);
    else if (pagerduty_parse(destination.service_url, &service, why))
        return post(&destination, service.url, pagerduty_make_event(&service, batch), why);
    return DELIVERY_FAILED;
}
