# SPDX-License-Identifier: Apache-2.0
from __future__ import annotations

from typing import Any

from ansible.module_utils.basic import AnsibleModule, env_fallback
from ansible_collections.lunfs.lunvm.plugins.module_utils.api import Api, ApiError, vm_route

DOCUMENTATION = """
module: vm
short_description: Declare a VM of a lunvm cluster
description:
  - Creates, changes, starts, stops or deletes a VM through the REST API. What is not given stays as it is.
  - What a running VM cannot take waits for its next boot. The module never reboots it.
  - Supports check mode and diff mode.
author: The lunfs authors
options:
  url:
    description: Such as C(https://h1:7443). Of several, the first that answers is used. Or set C(LUNVM_URL).
    type: list
    elements: str
    required: true
  token: {description: An API token. Or set C(LUNVM_TOKEN)., type: str, required: true}
  ca_path: {description: A file with the certificates to trust. Or set C(LUNVM_CA_PATH)., type: path}
  validate_certs: {description: Check the certificate., type: bool, default: true}
  timeout: {description: Seconds to wait for each task., type: int, default: 1800}
  name: {description: "The VM's name. With I(id), a VM that has another name is renamed.", type: str}
  id: {description: "The VM's ID, a UUID. A new VM gets it, unless a deleted VM has had it.", type: str}
  volume: {description: "The mount point for a new VM, if there are several volumes.", type: str}
  state:
    description: C(present) does not start or stop it. C(absent) stops it and deletes it with its disks.
    type: str
    choices: [present, started, stopped, absent]
    default: present
  force: {description: Power the VM off instead of shutting it down., type: bool, default: false}
  clone_from: {description: A new VM begins as a clone of this VM or template. Excludes I(id)., type: str}
  image: {description: The first disk of a new VM is a copy of this file on a volume., type: str}
  memory: {description: Such as C(4G)., type: str}
  vcpus: {description: The number of vCPUs., type: int}
  disk:
    description: All disks, each as C(40G), C(disk1.raw=40G) or a path. Others are detached, once the VM is stopped.
    type: list
    elements: str
  net: {description: "All NICs, such as C(bridge=br0,vlan=7). A string is one NIC.", type: raw}
  folder: {description: Such as C(prod/web). C(/) is none., type: str}
  tag: {description: All tags., type: list, elements: str}
  user_data: {description: "The text of a #cloud-config or a script. It is not logged.", type: str}
  settings: {description: "Further members of the declaration, such as C(uefi) and C(ssh_key).", type: dict}
"""

EXAMPLES = """
- lunfs.lunvm.vm:
    name: web
    image: /vm/library/debian-12-genericcloud-amd64.qcow2
    memory: 4G
    disk: [40G]
    net: ["bridge=br0,vlan=7"]
    settings:
      user: admin
      ssh_key: "{{ lookup('file', '~/.ssh/id_ed25519.pub') }}"
    state: started
"""

RETURN = """
id: {description: The VM's ID., type: str, returned: if it is known}
changes: {description: "Each has C(member), C(from) and C(to).", type: list, returned: always}
pending: {description: The settings that wait for the next boot., type: list, returned: unless it is absent}
code: {description: lunvm's error code., type: int, returned: on failure}
"""

ARGUMENTS = {
    "url": {"type": "list", "elements": "str", "required": True, "fallback": (env_fallback, ["LUNVM_URL"])},
    "token": {"required": True, "no_log": True, "fallback": (env_fallback, ["LUNVM_TOKEN"])},
    "ca_path": {"type": "path", "fallback": (env_fallback, ["LUNVM_CA_PATH"])},
    "validate_certs": {"type": "bool", "default": True},
    "timeout": {"type": "int", "default": 1800},
    "name": {},
    "id": {},
    "volume": {},
    "state": {"choices": ["present", "started", "stopped", "absent"], "default": "present"},
    "force": {"type": "bool", "default": False},
    "clone_from": {},
    "image": {},
    "memory": {},
    "vcpus": {"type": "int"},
    "disk": {"type": "list", "elements": "str"},
    "net": {"type": "raw"},  # as a list, a string would be split at its commas
    "folder": {},
    "tag": {"type": "list", "elements": "str"},
    "user_data": {"no_log": True},
    "settings": {"type": "dict"},
}
MEMBERS = ("name", "image", "memory", "vcpus", "disk", "net", "folder", "tag", "user_data")
INVALID_INPUT = (2000, 2111, 2112, 2118, 2122)  # docs/reference/error-codes.md


class Vm:
    """`result` has what was done so far, also after an ApiError."""

    def __init__(self, module: AnsibleModule, result: dict[str, Any]) -> None:
        self.module = module
        self.wish = wish = module.params
        self.result = result
        self.api = Api(wish["url"], wish["token"], wish["ca_path"], wish["validate_certs"])
        self.key = wish["id"] or wish["name"]
        self.found = self._find()

    def _find(self) -> dict[str, Any]:
        """Empty if there is no such VM."""
        try:
            found = self.api.request("GET", vm_route(self.key))
        except ApiError as error:
            if error.status == 404:
                return {}
            raise
        self._take_id(found.get("id"))
        return found

    def _take_id(self, vm_id: str | None) -> None:
        if vm_id:
            self.key = self.result["id"] = vm_id

    def _run(self, method: str, route: str, body: dict[str, Any] | None) -> Any:
        task = self.api.run(method, route, body, self.wish["timeout"])
        for warning in task.get("warnings", []):
            self.module.warn(warning)
        return task["result"]

    def _note(self, member: str, former: str | None, now: str | None) -> None:
        self.result["changes"].append({"member": member, "from": former, "to": now})

    def _switch(self, action: str, body: dict[str, Any], former: str, now: str) -> None:
        if not self.module.check_mode:
            self._run("POST", vm_route(self.key, f"/{action}"), body)
        self._note("status", former, now)

    def _declaration(self) -> dict[str, Any]:
        settings = self.wish["settings"] or {}
        for name in settings.keys() & {*MEMBERS, "id", "dry_run"}:
            raise ApiError(f"'{name}' does not belong in settings; use the module's own option, or check mode")
        # YAML makes a number of 1.5, and the API takes only whole ones.
        body = {name: str(value) if isinstance(value, float) else value for name, value in settings.items()}
        body.update({name: self.wish[name] for name in MEMBERS if self.wish[name] is not None})
        if self.wish["volume"] and not self.found:
            body["name"] = f"{self.wish['volume'].rstrip('/')}/vms/{self.wish['name']}"
        return body

    def _try_on(self, original: str, body: dict[str, Any]) -> None:
        """Other refusals concern only the original, which may be a template or saved."""
        settings = {name: value for name, value in body.items() if name not in ("name", "folder", "tag")}
        try:
            self.api.run("PUT", vm_route(original, "/declaration"), {**settings, "dry_run": True}, self.wish["timeout"])
        except ApiError as error:
            if error.status in (400, 404) or error.code in INVALID_INPUT:
                raise

    def _clone(self, body: dict[str, Any]) -> None:
        original = self.wish["clone_from"]
        self.api.request("GET", vm_route(original))
        self._try_on(original, body)
        if not self.module.check_mode:
            self._run("POST", vm_route(original, "/clone"), {name: body.get(name) for name in ("name", "folder")})
        self._note("name", None, self.wish["name"])

    def declare(self) -> None:
        body = self._declaration()
        self.result["pending"] = []
        if self.wish["clone_from"] and not self.found:
            self._clone(body)
            if self.module.check_mode:
                return
        declared = self._run("PUT", vm_route(self.key, "/declaration"), {**body, "dry_run": self.module.check_mode})
        if declared is None:
            raise ApiError("the task has succeeded, but its result was lost with its host; run the play again")
        if "needs_stop" in declared and self.wish["state"] != "stopped":
            raise ApiError(declared["needs_stop"])
        self._take_id(declared["vm_id"])
        self.result["changes"] += declared["changes"]
        self.result["pending"] = declared.get("pending_settings", [])

    def _status(self) -> str:
        status = self.found["status"] if self.found else "stopped"
        if status == "unknown":
            raise ApiError(f"it is not known whether {self.key} runs: {self.found['reason']}")
        return status

    def _is_on(self) -> bool:
        return self._status() not in ("stopped", "saved") and bool(self.found["node"])

    def start(self) -> None:
        status = self._status()
        if self.found and self.found.get("template"):
            raise ApiError(f"{self.wish['name'] or self.key} is a template, and cannot be started")
        if status == "paused":
            self._switch("resume", {}, status, "running")
        elif status == "saved":
            self._switch("restore", {"any": True}, status, "running")
        elif not self._is_on():
            self._switch("start", {"any": True}, status, "running")
            self.result["pending"] = []

    def stop(self) -> None:
        if self._is_on():
            self._switch("stop", {"force": self.wish["force"]}, self._status(), "stopped")

    def delete(self) -> None:
        if not self.found:
            return
        name = self.found["directory"].rpartition("/")[2]
        if self.found.get("delete_protection"):
            raise ApiError(f"{name} is protected from deletion; lift that with `lunvm protect --off`")
        if not self._may_delete():
            raise ApiError(f"deleting {name} needs the role administrator")
        self.stop()
        if not self.module.check_mode:
            self._run("DELETE", vm_route(self.key), None)
        self._note("name", name, None)

    def _may_delete(self) -> bool:
        """An operator could stop the VM, and would only then be refused."""
        session = self.api.request("GET", "/session")
        folder, tags = f"{self.found.get('folder') or ''}/", self.found.get("tags", [])
        roles = [each["role"] for each in session.get("permissions", [])
                 if (folder.startswith(f"{each['folder']}/") if each["folder"] else each["tag"] in tags)]
        return "administrator" in (session["role"], *roles)


STEPS = {"present": [Vm.declare], "started": [Vm.declare, Vm.start], "stopped": [Vm.stop, Vm.declare],
         "absent": [Vm.delete]}


def lines_of(changes: list[dict[str, Any]], side: str) -> str:
    return "".join(f"{change['member']}: {change[side]}\n" for change in changes if change[side] is not None)


def main() -> None:
    module = AnsibleModule(ARGUMENTS, supports_check_mode=True, required_by={"volume": "name"},
                           mutually_exclusive=[("clone_from", "id"), ("clone_from", "image")])
    changes: list[dict[str, Any]] = []
    result: dict[str, Any] = {"changes": changes}
    if not (module.params["id"] or module.params["name"]):
        module.fail_json("give the VM's name or id")
    try:
        vm = Vm(module, result)
        for step in STEPS[module.params["state"]]:
            step(vm)
    except ApiError as error:
        module.fail_json(str(error), code=error.code, changed=bool(changes), **result)
    diff = {"before": lines_of(changes, "from"), "after": lines_of(changes, "to")}
    module.exit_json(changed=bool(changes), diff=diff, **result)


if __name__ == "__main__":
    main()
