# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Debian's slapd, nslcd and their NSS and PAM modules for the cluster of cluster.sh, whose /etc is private. They are only
# unpacked (the step ldap), and slapd listens only on a socket in $RUN_DIR.
#
#   directory_start                            after web_cluster_start: the accounts ada (in lunvm-admin), ben and cleo (in "Shop Team")
#   directory_member add|delete GROUP USER
#   directory_stop

_directory_url() { echo "ldapi://${RUN_DIR//\//%2F}%2Fldapi"; }
_directory_change() { "$BUILD/unpacked/ldap-utils/usr/bin/ldapmodify" -a -x -H "$(_directory_url)" -D cn=manager,dc=test -w manager > /dev/null; }

_directory_entries() {
    local user number=30000
    printf '%s\n' 'dn: dc=test' 'objectClass: domain' 'dc: test' ''
    for user in ada ben cleo; do
        echo "$user:of-$user" >> "$RUN_DIR/passwords"
        printf '%s\n' "dn: uid=$user,dc=test" 'objectClass: account' 'objectClass: posixAccount' "cn: $user" "uid: $user" \
            "uidNumber: $((++number))" 'gidNumber: 30100' 'homeDirectory: /nonexistent' "userPassword: of-$user" ''
    done
    printf 'dn: cn=%s,dc=test\nobjectClass: posixGroup\ngidNumber: %s\n\n' everyone 30100 lunvm-admin 30101 'Shop Team' 30102
}

_directory_configure() {
    local slapd=$BUILD/unpacked/slapd module
    module=$(find "$BUILD/unpacked/libpam-ldapd" -name pam_ldap.so)
    mkdir "$RUN_DIR/ldap"
    printf '%s\n' "include $slapd/etc/ldap/schema/"{core,cosine,nis}.schema "pidfile $RUN_DIR/slapd.pid" 'database ldif' \
        "directory $RUN_DIR/ldap" 'suffix dc=test' 'rootdn cn=manager,dc=test' 'rootpw manager' \
        'access to attrs=userPassword by * auth' 'access to * by * read' > "$RUN_DIR/slapd.conf"
    printf '%s\n' "uri $(_directory_url)" 'base dc=test' 'reconnect_retrytime 1' > /etc/nslcd.conf
    printf '%s\n' {passwd,group,shadow}': files ldap' 'hosts: files' > /etc/nsswitch.conf
    printf 'auth %s\n' 'sufficient pam_unix.so' "required $module use_first_pass" > /etc/pam.d/common-auth
    printf 'account %s\n' 'sufficient pam_localuser.so' "required $module" > /etc/pam.d/common-account
}

# Only slapd.
directory_serve() {
    [ "$(findmnt --noheadings --output SOURCE /etc | tail -n 1)" = lunfs-test ] || fail "/etc is not private"
    # slapd needs the libldap of its own version, which the host may not have yet.
    LD_LIBRARY_PATH=$(find "$BUILD"/unpacked/{slapd,libnss-ldapd,libldap*} -type d -name '*-linux-gnu' | paste -sd :)
    export LD_LIBRARY_PATH
    _directory_configure
    "$BUILD/unpacked/slapd/usr/sbin/slapd" -f "$RUN_DIR/slapd.conf" -h "$(_directory_url)"
    wait_until 30 slapd _directory_change < /dev/null
    _directory_entries | _directory_change
    directory_member add lunvm-admin ada
    directory_member add 'Shop Team' ben
    directory_member add 'Shop Team' cleo
}

directory_start() {
    local node
    directory_serve
    for node in "${HOSTS[@]}"; do
        _web_daemon "$node" nslcd "$BUILD/unpacked/nslcd/usr/sbin/nslcd" --nofork
        wait_until 30 "the directory on $node" on "$node" id ada
    done
}

directory_member() { printf '%s\n' "dn: cn=$2,dc=test" 'changetype: modify' "$1: memberUid" "memberUid: $3" | _directory_change; }

directory_stop() {
    kill "$(cat "$RUN_DIR/slapd.pid")"
    wait_until 30 "slapd to end" test ! -e "$RUN_DIR/slapd.pid"
}
