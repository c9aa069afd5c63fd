// SPDX-License-Identifier: Apache-2.0
// The output of --json. It is valid UTF-8 and harmless to a terminal, as escape.h describes.
// It also goes into the report, if there is one (report.h). Its users link -ljson-c.
#pragma once

struct json_object;

// Prints it on standard output, indented. Does not release it.
void cli_json_print(struct json_object *value);
// Prints it as one line and flushes the output: for a stream of events. Does not release it.
void cli_json_print_line(struct json_object *value);
