# SPDX-License-Identifier: Apache-2.0
# Patches and reboots the hosts of the group `lunvm` one at a time, and stops at the first problem.
# A host at which it has stopped stays in maintenance mode, and a later run may go on with it.
- name: Patch and reboot the hosts in turn
  hosts: "{{ lunvm_group | default('lunvm') }}"
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  vars:
    _lunvm_retries: "{{ (lunvm_timeout | default(900) | int) // 5 }}"
    _lunvm_mark: /var/lib/lunvm-patching
  tasks:
    - name: List the cluster's hosts
      ansible.builtin.command: lunvm host list --json
      register: _lunvm_listed
      check_mode: false
      changed_when: false

    - name: Look for a run that has stopped here
      ansible.builtin.stat:
        path: "{{ _lunvm_mark }}"
      register: _lunvm_earlier

    - name: Find this host among them
      ansible.builtin.set_fact:
        _lunvm_self: "{{ _lunvm_listed.stdout | from_json | selectattr('local') | first }}"
        _lunvm_others: "{{ _lunvm_listed.stdout | from_json | rejectattr('local') | list }}"

    - name: Check that the other hosts can take over
      ansible.builtin.assert:
        that:
          - item.online and item.listening and not item.maintenance and not item.missing_volumes
        fail_msg: "{{ item.name }} is offline, in maintenance mode, or lacks its service or a volume; see `lunvm host list`"
        quiet: true
      loop: "{{ _lunvm_others }}"
      loop_control:
        label: "{{ item.name }}"

    - name: Check that the maintenance mode is not someone else's
      ansible.builtin.assert:
        that: not _lunvm_self.maintenance or _lunvm_earlier.stat.exists
        fail_msg: "{{ _lunvm_self.name }} is in maintenance mode; end that first"
        quiet: true

    - name: Record that this run has begun here
      ansible.builtin.copy:
        content: ""
        dest: "{{ _lunvm_mark }}"
        mode: "0600"

    - name: Empty the host
      ansible.builtin.command:
        argv: [lunvm, host, maintenance, enter, "{{ _lunvm_self.name }}"]
      changed_when: true

    - name: Install the updates
      ansible.builtin.apt:
        update_cache: true
        upgrade: dist
      when: lunvm_patch_command is not defined

    - name: Run the command that installs them
      ansible.builtin.shell: "{{ lunvm_patch_command }}"
      when: lunvm_patch_command is defined
      changed_when: true

    - name: Reboot
      ansible.builtin.reboot:
        reboot_timeout: "{{ lunvm_timeout | default(900) }}"

    - name: Wait for its volumes and its service
      ansible.builtin.command: lunvm host list --json
      register: _lunvm_back
      until: >-
        _lunvm_back.rc == 0 and _lunvm_back.stdout | from_json
        | selectattr('online') | selectattr('listening') | rejectattr('missing_volumes') | list | length == _lunvm_others | length + 1
        and (_lunvm_back.stdout | from_json | selectattr('local') | first).maintenance is true
      retries: "{{ _lunvm_retries }}"
      delay: 5
      changed_when: false
      when: not ansible_check_mode

    - name: Wait for Pacemaker, if the cluster has it
      ansible.builtin.shell: >-
        ! systemctl is-enabled --quiet pacemaker ||
        crm_mon --output-as=xml | grep '<node name="{{ _lunvm_self.name }}" .* online="true" .* pending="false"'
      register: _lunvm_joined
      until: _lunvm_joined.rc == 0
      retries: "{{ _lunvm_retries }}"
      delay: 5
      changed_when: false

    - name: Let it take VMs again
      ansible.builtin.command:
        argv: [lunvm, host, maintenance, leave, "{{ _lunvm_self.name }}"]
      register: _lunvm_left
      changed_when: true

    - name: Record that this host is done
      ansible.builtin.file:
        path: "{{ _lunvm_mark }}"
        state: absent

    - name: Check that nothing is left to do
      ansible.builtin.assert:
        that: _lunvm_left.stderr | default('') == ''
        fail_msg: "{{ _lunvm_left.stderr | default('') }}"
        quiet: true
