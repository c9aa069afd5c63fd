# SPDX-License-Identifier: Apache-2.0
"""A client of the REST API of lunvm-web."""
from __future__ import annotations

import json
import time
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError
from urllib.parse import quote

from ansible.module_utils.urls import open_url

WAIT_S = 20
REPLY_S = 45
TRY_ELSEWHERE = (502, 503, 504)


class ApiError(Exception):
    """`status` is that of HTTP, and `code` lunvm's; either may be None."""

    def __init__(self, message: str, status: int | None = None, code: int | None = None) -> None:
        super().__init__(message)
        self.status = status
        self.code = code


def vm_route(vm: str, rest: str = "") -> str:
    return f"/vms/{quote(vm, safe='')}{rest}"


def _refusal(url: str, error: HTTPError) -> ApiError:
    try:
        body = json.load(error)
        return ApiError(body["error"], error.code, body.get("code"))
    except (ValueError, KeyError, TypeError):
        return ApiError(f"{url}: HTTP status {error.code}, and not from lunvm-web")


class Api:
    def __init__(self, urls: list[str], token: str, ca_path: str | None, validate_certs: bool) -> None:
        self._urls = [url.strip().rstrip("/").removesuffix("/api/v1") for url in urls]
        self._token = token.strip("\ufeff \t\r\n")
        self._tls = {"ca_path": ca_path, "validate_certs": validate_certs}
        if not self._urls or not all(url.lower().startswith("https://") for url in self._urls):
            raise ApiError(f"invalid url '{','.join(urls)}' (example: https://h1:7443)")
        if not (self._token.isascii() and self._token.replace("_", "").isalnum()):
            raise ApiError("invalid token: give the one word that `lunvm-web token create` prints")

    def _send(self, url: str, method: str, route: str, body: dict[str, Any] | None) -> Any:
        headers = {"Authorization": f"Bearer {self._token}", "Content-Type": "application/json"}
        try:
            # A redirect would pass the token on, and a line in ~/.netrc would replace it.
            with open_url(f"{url}/api/v1{route}", method=method, headers=headers, timeout=REPLY_S,
                          data=None if body is None else json.dumps(body),
                          follow_redirects="none", use_netrc=False, **self._tls) as reply:
                return json.load(reply)
        except HTTPError as error:
            raise _refusal(url, error) from None
        except (OSError, HTTPException, ValueError) as error:
            advice = "; give its certificate as ca_path" if "CERTIFICATE_VERIFY_FAILED" in str(error) else ""
            raise ApiError(f"{url}: {error}{advice}") from None

    def request(self, method: str, route: str, body: dict[str, Any] | None = None) -> Any:
        """Only a request that is safe to repeat goes on to the next host, which is then asked first."""
        failures = []
        for url in list(self._urls):
            try:
                return self._send(url, method, route, body)
            except ApiError as error:
                if method not in ("GET", "PUT") or error.status not in (None, *TRY_ELSEWHERE):
                    raise
                failures.append(error)
                self._urls = [other for other in self._urls if other != url] + [url]
        raise ApiError("; ".join(map(str, failures)), failures[-1].status, failures[-1].code)

    def run(self, method: str, route: str, body: dict[str, Any] | None, timeout_s: int) -> dict[str, Any]:
        """Returns the task when it has succeeded."""
        deadline = time.monotonic() + timeout_s
        wait = f"?wait={max(1, min(WAIT_S, timeout_s))}"
        task = self.request(method, route + wait, body)
        while task["state"] == "running":
            if time.monotonic() > deadline:
                raise ApiError(f"the task {task['id']} ({task['title']}) still runs after {timeout_s} s")
            task = self.request("GET", f"/tasks/{task['id']}{wait}")
        if task["state"] != "succeeded":
            raise ApiError(task["error"], code=task.get("code"))
        return task
