# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# For the tests of `lunfs cluster`: source this file.

# The settings of the corosync.conf that Debian's package installs.
stock_corosync_conf() {
    printf '# An example\ntotem {\n\tversion: 2\n\tcluster_name: debian\n\tcrypto_cipher: none\n\tcrypto_hash: none\n}\n'
    printf 'quorum {\n\tprovider: corosync_votequorum\n}\n'
    printf 'nodelist {\n\tnode {\n\t\tname: node1\n\t\tnodeid: 1\n\t\tring0_addr: 127.0.0.1\n\t\t#ring1_addr: 192.168.1.1\n\t}\n}\n'
}
