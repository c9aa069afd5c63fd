# SPDX-License-Identifier: Apache-2.0
- name: Give apt the folder of packages
  when: lunvm_packages is defined
  block:
    - name: Copy the packages
      ansible.builtin.copy:
        src: "{{ lunvm_packages }}/"
        dest: /var/cache/lunfs-packages/
        mode: "0644"
        directory_mode: "0755"
      diff: false

    - name: Add the repository
      ansible.builtin.copy:
        content: "deb [trusted=yes] file:/var/cache/lunfs-packages ./\n"
        dest: /etc/apt/sources.list.d/lunfs.list
        mode: "0644"

# In check mode apt does not know the package yet, and the module cannot install its own library.
- name: Install {{ _lunvm_package }}
  ansible.builtin.apt:
    name: "{{ _lunvm_package }}"
    install_recommends: false
    update_cache: true
  when: not ansible_check_mode

- name: Report the missing package
  ansible.builtin.debug:
    msg: "{{ _lunvm_package }} would be installed."
  changed_when: true
  when: ansible_check_mode
