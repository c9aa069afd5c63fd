# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Debian's Ansible with the tarball of `make ansible`: source this file inside contain.
#
#   ansible_install                   installs the collection below $RUN_DIR, and changes to there
#   play FILE [OPTION...]             ansible-playbook with the inventory `hosts`; its verbose output is in `played`
#   changed_hosts                     those for which the last play has reported a change
#   manual_example FIRST_LINE         the indented block of docs/admin/api.md that begins so
export LC_ALL=C.UTF-8 no_proxy='*' PYTHONDONTWRITEBYTECODE=1
export ANSIBLE_HOME=$RUN_DIR/ansible ANSIBLE_REMOTE_TMP=$RUN_DIR/ansible/remote ANSIBLE_CONFIG=$RUN_DIR/ansible.cfg

ansible_install() {
    cd "$RUN_DIR" || return
    cat > ansible.cfg << END
[defaults]
inventory = hosts
connection_plugins = $REPOSITORY/tests/ansible
transport = nsenter
gathering = explicit
interpreter_python = /usr/bin/python3
internal_poll_interval = 0.05
no_target_syslog = true
[connection]
pipelining = true
[inventory]
unparsed_is_failed = true
END
    : > hosts
    ansible-galaxy collection install --offline "$BUILD"/lunfs-lunvm-*.tar.gz < /dev/null 2>&1 | as_comments
}

play() {
    ansible-playbook -vvv --diff "$@" < /dev/null > played 2>&1 && return
    grep -A 40 -E '^(fatal|failed|ERROR)' played | tail -n 80
    return 1
}

changed_hosts() { awk '$3 ~ /^ok=/ && $4 != "changed=0" { print $1 }' played | xargs; }

manual_example() {
    awk -v first="    $1" 'index($0, first) == 1 { on = 1 } on && !/^    / { exit } on { print substr($0, 5) }' \
        "$REPOSITORY/docs/admin/api.md" | grep .
}
