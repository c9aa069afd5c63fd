// SPDX-License-Identifier: Apache-2.0
// The verbs of the control protocol for exported disks (fs/export/export.h), each as the handler of
// control_server_config.
//
//   export-create {"inode": 8241, "file": "/vm/a.img", "queues": 4, "read_only": true,
//                  "socket": "/run/a.sock", "serial": "a", "force": true,
//                  "requests_per_s": 5000, "bytes_per_s": 0, "burst_ms": 1000,
//                  "while_locked": "/run/a", "socket_owner": 107, "socket_group": 107,
//                  "socket_mode": 432,
//                  "no_space": "wait" or "fail"}                   all but the first may be missing
//   export-delete {"inode": 8241}                             also "socket", "only_link" or
//                                                             "only_ownership"
//   export-resize {"inode": 8241, "size_bytes": 21474836480}  the file and the disk grow
//   export-set    {"inode": 8241, "shares": 2000}             also "socket", to choose one export,
//                                                             "requests_per_s", "bytes_per_s" and
//                                                             "give_up_ms"
//   export-await  {"inode": 8241}                             its VM will arrive on the mount
//   export-release {"inode": 8241}                            ends an ownership without an export,
//                                                             or the offer with "generation"
//   export-list                                               "exports": one object each
//
// In the place of "inode" may stand "device", the number of a block device whose path is "file".
// export-foreign is export-create with "changes".
// Creating answers with the object that export-list shows. export-offer has
// "inode" and "generation"; with "generation" and "ticket" export-create takes that offer, or
// answers {"taken": true}. export-expect has "inode": its offer will be taken soon.
// export-succeed is that export-create for a generation that need not be offered. export-renew has
// "inode", "socket", "generation" and "has_standby", and answers {} or {"taken": true} (rule 84).
#pragma once

struct exports;
struct json_object;

int status_export_create(struct exports *exports, struct json_object *arguments,
                         struct json_object *result, const char **why);
int status_export_succeed(struct exports *exports, struct json_object *arguments,
                          struct json_object *result, const char **why);
int status_export_renew(struct exports *exports, struct json_object *arguments,
                        struct json_object *result, const char **why);
int status_export_offer(struct exports *exports, struct json_object *arguments,
                        struct json_object *result, const char **why);
int status_export_expect(struct exports *exports, struct json_object *arguments,
                         struct json_object *result, const char **why);
int status_export_await(struct exports *exports, struct json_object *arguments,
                        struct json_object *result, const char **why);
int status_export_release(struct exports *exports, struct json_object *arguments,
                          struct json_object *result, const char **why);
int status_export_delete(struct exports *exports, struct json_object *arguments,
                         struct json_object *result, const char **why);
int status_export_resize(struct exports *exports, struct json_object *arguments,
                         struct json_object *result, const char **why);
int status_export_set(struct exports *exports, struct json_object *arguments,
                      struct json_object *result, const char **why);
int status_export_list(struct exports *exports, struct json_object *arguments,
                       struct json_object *result, const char **why);
