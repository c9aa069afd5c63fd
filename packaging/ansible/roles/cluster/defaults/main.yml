# SPDX-License-Identifier: Apache-2.0
# meta/argument_specs.yml describes these.
lunvm_hosts: "{{ groups['lunvm'] }}"
lunvm_mount: /vm
lunvm_file_system_only: false
lunvm_ha: true
lunvm_console: true
lunvm_init_options: []
lunvm_login_file: "{{ playbook_dir }}/lunvm-login.json"
