// SPDX-License-Identifier: Apache-2.0
// Options of mount(8), ext4, XFS, GFS2 and OCFS2 that lunfs does not implement. They reach it from
// fstab lines that were written for another file system. Pure.
#pragma once

enum foreign_verdict {
    FOREIGN_ACCEPTED, // describes what lunfs does anyway, or is only a hint
    FOREIGN_IGNORED,  // lunfs behaves differently, and no less safely: the mount warns
    FOREIGN_REFUSED,  // ignoring it would break a promise about data or access
};

struct foreign_option {
    const char *names; // separated by spaces; "name=" matches any value
    enum foreign_verdict verdict;
    const char *reason; // a phrase for the message; NULL if the option is accepted
};

// The entry for one option, such as "errors=panic"; NULL if there is none.
const struct foreign_option *mount_options_foreign_find(const char *option);
