# SPDX-License-Identifier: Apache-2.0
- name: Set up the cluster
  any_errors_fatal: true
  block:
    - name: Check that the play has all hosts of the cluster
      ansible.builtin.assert:
        that: lunvm_hosts | symmetric_difference(ansible_play_batch) | length == 0
        fail_msg: "The role must run on exactly these hosts at once: {{ lunvm_hosts | join(', ') }}"
        quiet: true
      run_once: true

    - name: Look for the programs
      ansible.builtin.shell: command -v {{ _lunvm_programs | join(' && command -v ') }}
      register: _lunvm_installed
      check_mode: false
      changed_when: false
      failed_when: false

    - name: Install the package
      ansible.builtin.include_tasks: install.yml
      when: _lunvm_installed.rc != 0

    - name: Name this host
      ansible.builtin.set_fact:
        _lunvm_node_option: >-
          --node={{ lunvm_node | default(inventory_hostname_short) }}{{ '=' ~ lunvm_address if lunvm_address is defined else '' }}

    - name: Create the cluster
      ansible.builtin.include_tasks: command.yml
      vars:
        _lunvm_words: "{{ _lunvm_init }}"
      when: inventory_hostname == _lunvm_first

    - name: Get a token for checking the other hosts
      ansible.builtin.include_tasks: token.yml
      when: ansible_check_mode and inventory_hostname == _lunvm_first and _lunvm_run is not skipped

    - name: Join the cluster
      ansible.builtin.include_tasks: command.yml
      vars:
        _lunvm_words: [cluster, join, "-", "{{ lunvm_device }}"]
        _lunvm_source: "{{ hostvars[_lunvm_first]['_lunvm_repeat' if ansible_check_mode else '_lunvm_run'] | default({}) }}"
        _lunvm_token: "{{ (_lunvm_source.stdout | default('{}', true) | from_json).token | default('', true) }}"
      when: inventory_hostname != _lunvm_first

    # The hosts that came before the quorum mount in the background, and what needs them all is still to do.
    - name: Complete the cluster
      when: not ansible_check_mode and lunvm_hosts | map('extract', hostvars, '_lunvm_run') | select('changed') | list | length > 0
      block:
        - name: Wait for the volume
          ansible.builtin.command:
            argv: [findmnt, --types, fuse.lunfs, --mountpoint, "{{ lunvm_mount }}"]
          register: _lunvm_mounted
          until: _lunvm_mounted.rc == 0
          retries: 60
          delay: 2
          changed_when: false

        - name: Take the steps that need all hosts
          ansible.builtin.include_tasks: command.yml
          vars:
            _lunvm_words: "{{ _lunvm_init }}"
          when: inventory_hostname == _lunvm_first and not lunvm_file_system_only | bool
