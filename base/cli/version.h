// SPDX-License-Identifier: Apache-2.0
// The release that every program reports with --version.
#pragma once

#define LUNFS_VERSION "0.4.0"
