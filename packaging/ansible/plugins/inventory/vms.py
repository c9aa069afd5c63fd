# SPDX-License-Identifier: Apache-2.0
from __future__ import annotations

import ipaddress
import re
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Iterator

from ansible.constants import LOCALHOST
from ansible.errors import AnsibleParserError
from ansible.plugins.inventory import BaseInventoryPlugin, Constructable
from ansible.utils.unsafe_proxy import wrap_var
from ansible_collections.lunfs.lunvm.plugins.module_utils.api import Api, ApiError, vm_route

DOCUMENTATION = """
name: vms
short_description: The VMs of a lunvm cluster
description:
  - Reads a file whose name ends in C(lunvm.yml) or C(lunvm.yaml). Templates are left out.
  - The groups are C(lunvm_vms), C(folder_F) with its subfolders, C(tag_T), C(host_H) and C(status_S).
  - The variable C(lunvm) has the VM's row of C(GET /vms), and C(lunvm.addresses).
  - A VM whose name is not unique, could be that of a group, or is no usual host name is listed by its ID.
author: The lunfs authors
extends_documentation_fragment: [constructed]
options:
  plugin: {description: The name of this plugin., required: true, choices: [lunfs.lunvm.vms]}
  url:
    description: Such as C(https://h1:7443). Of several, the first that answers is used.
    type: list
    elements: str
    required: true
    env: [{name: LUNVM_URL}]
  token: {description: An API token. A viewer's suffices., type: str, required: true, env: [{name: LUNVM_TOKEN}]}
  ca_path: {description: A file with the certificates to trust., type: path, env: [{name: LUNVM_CA_PATH}]}
  validate_certs: {description: Check the certificate., type: bool, default: true}
  addresses:
    description: Ask the guest agent of each running VM for its addresses, and make the first C(ansible_host).
    type: bool
    default: true
"""

EXAMPLES = """
plugin: lunfs.lunvm.vms
url: [https://h1:7443, https://h2:7443]
groups:
  large: lunvm.vcpus >= 8
"""

PARALLEL_REQUESTS = 8


def usable_addresses(interfaces: Any, macs: list[str]) -> list[str]:
    """IPv4 first, and only of the VM's own NICs. The guest decides what `interfaces` has."""
    try:
        found = [ipaddress.ip_address(entry["ip-address"].partition("%")[0])
                 for mac in macs for interface in interfaces if interface.get("hardware-address", "").lower() == mac
                 for entry in interface.get("ip-addresses", [])]
    except (AttributeError, KeyError, TypeError, ValueError):
        return []
    return [str(address) for address in sorted(found, key=lambda address: address.version)
            if not (address.is_loopback or address.is_link_local or address.is_unspecified)]


def groups_of(vm: dict[str, Any]) -> Iterator[str]:
    parts = vm["folder"].split("/") if vm.get("folder") else []
    yield from ("lunvm_vms", f"status_{vm['status']}")
    yield from ("_".join(["folder", *parts[:depth + 1]]) for depth in range(len(parts)))
    yield from (f"tag_{tag}" for tag in vm.get("tags", []))
    if vm.get("node"):
        yield f"host_{vm['node']}"


class InventoryModule(BaseInventoryPlugin, Constructable):
    NAME = "lunfs.lunvm.vms"

    def verify_file(self, path: str) -> bool:
        return super().verify_file(path) and path.endswith(("lunvm.yml", "lunvm.yaml"))

    def _addresses(self, api: Api, vm: dict[str, Any]) -> list[str]:
        if vm["status"] != "running" or not self.get_option("addresses"):
            return []
        key = vm.get("id") or vm["directory"]
        try:
            interfaces = api.request("GET", vm_route(key, "/addresses"))
            return usable_addresses(interfaces, [nic["mac"] for nic in api.request("GET", vm_route(key))["cards"]])
        except ApiError as error:  # most often the guest has no agent
            self.display.vv(f"{key} has no known address: {error}")
            return []

    def _may_be_group(self, name: str) -> bool:
        """Ansible would give the group this host's variables, and run the group's plays on this host alone."""
        keyed = [re.sub(r"\W", "_", f"{rule.get('prefix', '')}{rule.get('separator', '_')}")
                 for rule in self.get_option("keyed_groups")]
        return (name == "lunvm_vms" or name in self.inventory.groups or name in self.get_option("groups")
                or name.startswith(("folder_", "tag_", "host_", "status_", *filter(None, keyed))))

    def _add(self, host: str, vm: dict[str, Any]) -> None:
        # Others write a VM's name and notes, so they must never be taken for a template.
        variables = {"lunvm": wrap_var(vm)}
        strict = self.get_option("strict")
        for group in groups_of(vm):
            self.inventory.add_host(host, self.inventory.add_group(re.sub(r"\W", "_", group)))
        self.inventory.set_variable(host, "lunvm", variables["lunvm"])
        if vm["addresses"]:
            self.inventory.set_variable(host, "ansible_host", vm["addresses"][0])
        self._set_composite_vars(self.get_option("compose"), variables, host, strict)
        self._add_host_to_composed_groups(self.get_option("groups"), variables, host, strict)
        self._add_host_to_keyed_groups(self.get_option("keyed_groups"), variables, host, strict)

    def parse(self, inventory: Any, loader: Any, path: str, cache: bool = True) -> None:
        super().parse(inventory, loader, path, cache)
        self._read_config_data(path)
        try:
            api = Api(*map(self.get_option, ("url", "token", "ca_path", "validate_certs")))
            vms = [vm for vm in api.request("GET", "/vms") if not vm.get("template")]
        except ApiError as error:
            raise AnsibleParserError(str(error)) from None
        # A host named 127.0.0.1 would get the plays for localhost, and their token.
        names = Counter([*LOCALHOST, *(vm.get(member) for vm in vms for member in ("name", "id"))])
        with ThreadPoolExecutor(PARALLEL_REQUESTS) as pool:
            for vm, addresses in zip(vms, pool.map(lambda vm: self._addresses(api, vm), vms)):
                is_usual = names[vm["name"]] == 1 and re.fullmatch(r"\w[\w.-]*", vm["name"])
                host = vm["name"] if is_usual and not self._may_be_group(vm["name"]) else vm.get("id")
                if host:
                    self._add(host, {**vm, "addresses": addresses})
                else:
                    self.display.warning(f"{vm['directory']!r} is left out: it has no usable name and no ID")
