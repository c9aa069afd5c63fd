# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Set up a lunvm cluster on Debian hosts that share a LUN
    description:
      - Installs the package, runs C(lunvm cluster init) on the first host and C(join) on the others.
      - A LUN that holds other data is refused. The role neither upgrades packages nor adds hosts to a cluster.
      - In check mode, a step that depends on a change before it is reported as a change without being checked.
    options:
      lunvm_device:
        description: The LUN on this host, such as C(/dev/mapper/mpatha).
        required: true
      lunvm_hosts:
        description: All hosts of the cluster, which must all be in the play. By default the group C(lunvm).
        type: list
        elements: str
      lunvm_node:
        description: This host's name in the cluster. By default its inventory name up to the first dot.
      lunvm_address:
        description: This host's address for the cluster. By default its name is resolved.
      lunvm_mount:
        description: The mount point.
        default: /vm
      lunvm_packages:
        description: A folder on the controller as C(make deb) leaves it. Without it, apt must know the package.
      lunvm_file_system_only:
        description: Install only the package C(lunfs), and use C(lunfs cluster).
        type: bool
        default: false
      lunvm_ha:
        description: Turn high availability on.
        type: bool
        default: true
      lunvm_console:
        description: Turn the web console and the API on.
        type: bool
        default: true
      lunvm_init_options:
        description: Further options of C(init), such as C(--use-existing) or C(--name=prod).
        type: list
        elements: str
      lunvm_login_file:
        description: The file on the controller that gets the first login. By default C(lunvm-login.json) beside the playbook.
