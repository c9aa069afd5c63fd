// SPDX-License-Identifier: Apache-2.0
// lunvm: virtual machines on KVM.
#include "hypervisor/tool/program/subcommands.h"

int main(int argc, char **argv)
{
    return tool_main(argc, argv, NULL);
}
