# SPDX-License-Identifier: Apache-2.0
# Runs `init` or `join`. Their output has the token and the first password, so only the rest is shown.
- name: Run cluster {{ _lunvm_words[1] }}
  ansible.builtin.command:
    argv: "{{ [_lunvm_program] + _lunvm_words + _lunvm_options }}"
    stdin: "{{ _lunvm_token | default(omit) }}"
  register: _lunvm_run
  when: not ansible_check_mode or (_lunvm_installed.rc == 0 and _lunvm_token | default('unused') != '')
  check_mode: false
  no_log: true
  failed_when: false
  changed_when: (_lunvm_run.stdout | default('{}', true) | from_json).actions | default([]) | length > 0

- name: Handle the result
  vars:
    _lunvm_result: "{{ _lunvm_run.stdout | default('{}', true) | from_json }}"
  block:
    # Also after a failure: the password is printed only once.
    - name: Save the first login in {{ lunvm_login_file }}
      ansible.builtin.copy:
        content: "{{ _lunvm_result.login | to_nice_json }}\n"
        dest: "{{ lunvm_login_file }}"
        mode: "0600"
      when: _lunvm_result.login is defined
      delegate_to: localhost
      become: false
      vars:
        ansible_become: false
      diff: false
      no_log: true

    - name: Report on cluster {{ _lunvm_words[1] }}
      ansible.builtin.debug:
        msg: >-
          {{ ['This would follow the changes above.'] if _lunvm_run is skipped else
             _lunvm_result.actions | default([]) + _lunvm_run.stderr_lines | default([])
             + [_lunvm_run.msg | default('')] | select | list }}
      changed_when: _lunvm_run is skipped
      failed_when: _lunvm_run is not skipped and _lunvm_run.rc | default(1) != 0
