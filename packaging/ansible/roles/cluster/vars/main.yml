# SPDX-License-Identifier: Apache-2.0
_lunvm_package: "{{ 'lunfs' if lunvm_file_system_only | bool else 'lunvm-cluster' }}"
_lunvm_program: "{{ 'lunfs' if lunvm_file_system_only | bool else 'lunvm' }}"
_lunvm_first: "{{ lunvm_hosts[0] }}"
_lunvm_options: >-
  {{ ['--json'] + (['--dry-run'] if ansible_check_mode else [])
     + ([] if lunvm_ha | bool or lunvm_file_system_only | bool else ['--no-ha'])
     + ([] if lunvm_console | bool or lunvm_file_system_only | bool else ['--no-console']) }}
_lunvm_init: >-
  {{ ['cluster', 'init', lunvm_device, lunvm_mount] + lunvm_init_options
     + lunvm_hosts | map('extract', hostvars, '_lunvm_node_option') | list }}
# With these, as after `make install`, a host needs no package.
_lunvm_programs: >-
  {{ ['lunfs', 'corosync'] + ([] if lunvm_file_system_only | bool else
     ['lunvm'] + (['pacemakerd'] if lunvm_ha | bool else []) + (['lunvm-web'] if lunvm_console | bool else [])) }}
