// SPDX-License-Identifier: Apache-2.0
// This host's certificate.
#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/web/api/fields.h"
#include "hypervisor/web/handlers/handlers.h"
#include "hypervisor/web/tls/replacement.h"

void handle_certificate(struct request *request)
{
    const char *method = request->match.route->method;
    const struct replacement wish = {
        .action = strcmp(method, "PUT") == 0      ? REPLACEMENT_SET
                  : strcmp(method, "DELETE") == 0 ? REPLACEMENT_RESET
                                                  : REPLACEMENT_SHOW,
        .certificates = fields_value(request->values, "certificate"),
        .key = fields_value(request->values, "key"),
        .is_dry_run = json_object_object_get(request->values, "dry_run") != NULL,
    };
    struct json_object *shown;
    TEXT(said, PATH_MAX);
    int status = replacement_apply(&wish, &shown, &said);
    if (status != 0) {
        request_refuse_why(request, status, &said);
        return;
    }
    if (said.length > 0)
        request_record(request, EVENT_INFO, "web.certificate", NULL, "%s", said.bytes);
    request_reply_json(request, 200, shown, NULL);
}
