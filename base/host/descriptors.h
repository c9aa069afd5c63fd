// SPDX-License-Identifier: Apache-2.0
// For a process that will open many files.
#pragma once

// It may open as many as the host allows, and the kernel's table has room for `count` from now on.
// Before its first thread: once there are several, each growth of that table waits for a grace
// period of RCU, some tens of milliseconds, in the middle of whatever needed one more.
void descriptors_reserve(int count);
