// SPDX-License-Identifier: Apache-2.0
// The QMP command set-disk-shares, {"shares": as --disk-shares}: changes vm.json and the exports of
// a running VM.
#pragma once

struct json_object;
struct keeper;

int keeper_shares_set(struct keeper *keeper, struct json_object *arguments, const char **why);
