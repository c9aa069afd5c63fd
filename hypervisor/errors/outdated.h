// SPDX-License-Identifier: Apache-2.0
// A cluster mixes only with the release before. These sentences refuse an older peer, with
// CODE_OTHER_RELEASE, after the name of its host or its VM.
#pragma once

#define OUTDATED_RELEASE "release 0.3.0 or older"
#define OUTDATED_HOST                                                                              \
    "its lunvm is of " OUTDATED_RELEASE "; upgrade that host to 0.4.0 first, and restart its "     \
    "services"
#define OUTDATED_SUPERVISOR                                                                        \
    "the VM's supervisor is of " OUTDATED_RELEASE "; migrate the VM to a host with 0.4.0 first, "  \
    "or stop and start it"
