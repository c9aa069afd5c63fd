// SPDX-License-Identifier: Apache-2.0
// The OpenAPI document: the routes, joined with the schemas of schemas.json.
#pragma once

struct json_object;

// The caller's.
struct json_object *openapi_make(void);
