# SPDX-License-Identifier: Apache-2.0
# For check mode. A dry run prints no token, so `init` is repeated in earnest, but only if it has nothing to do.
- name: Ask whether the volume is set up
  ansible.builtin.command:
    argv: "{{ ['lunfs'] + _lunvm_init + ['--json', '--dry-run'] }}"
  register: _lunvm_due
  check_mode: false
  changed_when: false

- name: Read the token
  ansible.builtin.command:
    argv: "{{ ['lunfs'] + _lunvm_init + ['--json'] }}"
  register: _lunvm_repeat
  when: (_lunvm_due.stdout | from_json).actions | length == 0
  check_mode: false
  changed_when: false
  no_log: true
