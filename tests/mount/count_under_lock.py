# SPDX-License-Identifier: Apache-2.0
"""count_under_lock.py FILE END: adds one to the number in FILE under a lock, until END exists. Prints how often."""

import fcntl
import os
import sys

file = os.open(sys.argv[1], os.O_RDWR)
count = 0
while not os.path.exists(sys.argv[2]):
    fcntl.lockf(file, fcntl.LOCK_EX)
    os.pwrite(file, b"%12d" % (int(os.pread(file, 12, 0) or 0) + 1), 0)
    fcntl.lockf(file, fcntl.LOCK_UN)
    count += 1
print(count)
