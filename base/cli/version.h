// SPDX-License-Identifier: Apache-2.0
// The release that every program reports with --version.
#pragma once

#define LUNFS_VERSION          "0.4.0"
// The oldest release whose daemons may run beside this one.
#define LUNFS_PEER_VERSION_MIN "0.4.0"
