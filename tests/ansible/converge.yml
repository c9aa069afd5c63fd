# SPDX-License-Identifier: Apache-2.0
# Applies `wish` three times: in check mode, in earnest, and again. `members` are the changes to expect.
- lunfs.lunvm.vm: "{{ wish }}"
  check_mode: true
  register: foretold
- lunfs.lunvm.vm: "{{ wish }}"
  register: first
- lunfs.lunvm.vm: "{{ wish }}"
  register: second
- ansible.builtin.assert:
    that:
      - foretold is changed and first is changed and second is not changed
      - first.changes | map(attribute='member') | list == members
      - foretold.changes == first.changes
