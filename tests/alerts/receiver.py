#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""HTTPS receivers on the loopback address. Those of services accept only what their documents allow.

An accepted body becomes a line of NAME.got. While NAME.status exists, it has the status for every request.
/hook/NAME/BYTES/STATUS rejects larger bodies, and the word "poison", with that status; with 0 it hangs up.
"""
import http.server
import json
import pathlib
import ssl

WORKFLOW = "/powerautomate/automations/direct/workflows/1/triggers/manual/paths/invoke?api-version=1&sp=%2Fa&sig=s3cret"


def is_card(body):
    (attachment,) = body["attachments"]
    return (body["type"], attachment["contentType"], attachment["content"]["type"]) == (
        "message", "application/vnd.microsoft.card.adaptive", "AdaptiveCard")


def is_event(body):
    payload = body["payload"]
    return (len(body["routing_key"]) == 32 and len(body["dedup_key"]) <= 255 and payload["source"] and
            len(payload["summary"]) <= 1024 and payload["severity"] in ("critical", "error", "warning", "info"))


def judge(path, raw):
    body = json.loads(raw)
    if path == WORKFLOW:  # it answers before it posts the card
        return "teams" if is_card(body) and len(raw) <= 28000 else "lost", 202
    if path == "/v2/enqueue":
        return "pagerduty", 202 if is_event(body) else 400
    if path == "/api/webhooks/1/s3cret":
        return "discord", 204 if 0 < len(body["content"]) <= 2000 else 400
    name, limit, status = path.split("/")[2:]
    return name, 200 if len(raw) <= int(limit) and b"poison" not in raw else int(status)


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        raw = self.rfile.read(int(self.headers["Content-Length"]))
        name, status = judge(self.path, raw)
        try:
            status = int(pathlib.Path(f"{name}.status").read_text())
        except FileNotFoundError:
            pass
        if 200 <= status < 300:
            with open(f"{name}.got", "ab", buffering=0) as file:
                file.write(raw + b"\n")
        if status != 0:
            self.send_response(status)
            self.send_header("Location", "/hook/elsewhere/9999/400")
            self.send_header("Content-Length", "0")
            self.end_headers()


tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("/run/certificate.pem", "/run/key.pem")
server = http.server.ThreadingHTTPServer(("127.0.0.1", 443), Receiver)
server.socket = tls.wrap_socket(server.socket, server_side=True)
server.serve_forever()
