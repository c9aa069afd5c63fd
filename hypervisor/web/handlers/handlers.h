// SPDX-License-Identifier: Apache-2.0
// One function for each `enum handler`. The worker has checked the caller's role and the types of
// the fields. Each replies.
#pragma once

#include "hypervisor/web/broker/request.h"

// handle_session.c
void handle_login(struct request *request);
void handle_session(struct request *request);
void handle_logout(struct request *request);

// handle_tokens.c
void handle_tokens(struct request *request);
void handle_token_create(struct request *request);
void handle_token_revoke(struct request *request);

// handle_people.c
void handle_users(struct request *request);
void handle_groups(struct request *request);
void handle_policy(struct request *request);
void handle_account(struct request *request);

// handle_certificate.c
void handle_certificate(struct request *request);

// handle_query.c
void handle_query(struct request *request);
void handle_screenshot(struct request *request);
void handle_metrics(struct request *request);
void handle_openapi(struct request *request);

// handle_tasks.c
void handle_task(struct request *request);
void handle_tasks(struct request *request);
void handle_task_show(struct request *request);
void handle_task_cancel(struct request *request);

// handle_stream.c
void handle_status(struct request *request);
void handle_stream(struct request *request);

// handle_inventory.c
void handle_inventory(struct request *request);

// handle_console.c
void handle_screen(struct request *request);
void handle_serial(struct request *request);

// handle_files.c
void handle_files(struct request *request);
void handle_directory_create(struct request *request);
void handle_file_delete(struct request *request);

// handle_transfer.c
void handle_upload(struct request *request);
void handle_download(struct request *request);

// handle_extract.c
void handle_extract(struct request *request);
