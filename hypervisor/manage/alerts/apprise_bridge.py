# SPDX-License-Identifier: Apache-2.0
"""Sends one message with apprise, for apprise.c. A request without "text" is only checked.

It reads JSON, and prints {"outcome", "detail"}. The command apprise would not tell a refused message
from a receiver that is away. Texts of exceptions may contain the URL, so only their types are named.
"""
import json
import re
import sys
from typing import Any, NoReturn
from urllib.parse import quote

OWN_TYPES = {"NotifyMSTeams": "teams", "NotifyWorkflows": "teams", "NotifyPagerDuty": "pagerduty",
             "NotifyEmail": "mail"}
MENTION = re.compile(r"(?<![A-Za-z0-9])@|@(?=everyone|here)|<(?=!)")


def finish(outcome: str, detail: object = None) -> NoReturn:
    print(json.dumps({"outcome": outcome, "detail": detail}))
    sys.exit()


try:
    import apprise
    import requests
except ImportError:
    finish("missing")


def open_service(request: dict[str, Any]) -> Any:
    service = apprise.Apprise.instantiate(request["url"])
    if service is None:
        finish("invalid", f"invalid URL for apprise {apprise.__version__}; see `apprise --details`")
    if type(service).__name__ in OWN_TYPES:
        finish("invalid", f"use the type {OWN_TYPES[type(service).__name__]} for this service")
    if request["proxy"] and not hasattr(sys.modules[type(service).__module__], "requests"):
        finish("invalid", "this service does not use HTTP, so apprise cannot reach it through a proxy")
    service.verify_certificate = service.verify_certificate and request["verify"]
    service.overflow_mode = apprise.OverflowMode.SPLIT
    return service


def watch_requests(request: dict[str, Any], failures: list[tuple[str, object]]) -> None:
    """apprise has no settings for a proxy and for redirects, and returns no status."""
    original = requests.adapters.HTTPAdapter.send
    proxy = request["proxy"]
    if request["proxy_login"]:
        proxy = proxy.replace("://", f"://{quote(request['proxy_login'], safe=':')}@")

    def send(adapter: Any, prepared: Any, **options: Any) -> Any:
        options["proxies"] = {"all": proxy} if proxy else {}
        try:
            response = original(adapter, prepared, **options)
        except requests.RequestException as error:
            cause = type(getattr(error.__context__, "reason", error.__context__ or error)).__name__
            was_connected = cause in ("ProtocolError", "ReadTimeoutError")
            failures.append(("rejected" if was_connected else "failed", f"the connection has failed ({cause})"))
            raise
        if response.status_code >= 300:
            failures.append(("status", response.status_code))
        if response.is_redirect:
            raise requests.TooManyRedirects()
        return response

    requests.adapters.HTTPAdapter.send = send


def notify(service: Any, request: dict[str, Any]) -> None:
    # Names come from users and guests. A space of no width keeps them from calling a whole channel.
    text = MENTION.sub("\\g<0>\u200b", request["text"].rstrip())
    # apprise would cut within a notice, and leave out lines.
    if request["notices"] > 1 and (len(text.encode()) > service.body_maxlen or service.body_max_line_count):
        finish("rejected", "the notices do not fit into one message")
    failures: list[tuple[str, object]] = [("rejected", "the service has not accepted the message")]
    watch_requests(request, failures)
    if not apprise.Apprise([service]).notify(text, notify_type=request["type"], body_format="text"):
        finish(*failures[-1])


def main() -> None:
    request = json.load(sys.stdin)
    service = open_service(request)
    if "text" in request:
        notify(service, request)
    finish("ok")


main()
