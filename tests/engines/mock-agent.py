#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Takes the place of the guest agent of a running VM: mock-agent.py NAME BEHAVIOR [COMMAND_AT_A_FREEZE...]

obeys      powers the VM off at guest-shutdown
frozen     is frozen from the start
lapses     fails a thaw and is thawed, as Windows is after 10 s
forgets    thaws nothing, as after a reboot
sticks     fails a thaw and stays frozen
babbles    never stops sending, and never ends a line
"""
import glob
import json
import os
import socket
import subprocess
import sys
import time

name, behavior, *at_freeze = sys.argv[1:]
folder, = glob.glob(f"/run/lunvm/{name}-*")
state = "frozen" if behavior == "frozen" else "thawed"


def power_off():
    with socket.socket(socket.AF_UNIX) as control:
        control.connect(f"{folder}/control")
        control.sendall(b'{"execute": "qmp_capabilities"}{"execute": "quit"}')
        while control.recv(4096):
            pass


def answer(request):
    global state
    command = request["execute"]
    print(command, flush=True)
    if command == "guest-sync-delimited":
        return {"return": request["arguments"]["id"]}
    if command == "guest-shutdown":
        sys.exit(power_off())
    if command == "guest-fsfreeze-status":
        return {"return": state}
    if command == "guest-fsfreeze-freeze":
        if at_freeze:
            subprocess.run(at_freeze, check=True)
        state = "frozen"
        return {"return": 2}
    if command != "guest-fsfreeze-thaw":
        return {"return": {}}
    state = "frozen" if behavior == "sticks" else "thawed"
    if behavior in ("lapses", "sticks"):
        return {"error": {"class": "GenericError", "desc": "writes were not held"}}
    return {"return": 0 if behavior == "forgets" else 2}


def serve(client):
    text = ""
    while behavior == "babbles":
        client.sendall(b" ")
        time.sleep(0.1)
    while data := client.recv(4096):
        text += data.replace(b"\xff", b"").decode()
        if text.endswith("}"):
            client.sendall(json.dumps(answer(json.loads(text))).encode() + b"\n")
            text = ""


listener = socket.socket(socket.AF_UNIX)
listener.bind(f"{folder}/mock")
listener.listen()
os.rename(f"{folder}/mock", f"{folder}/agent")
print("ready", flush=True)
while True:
    with listener.accept()[0] as connection:
        serve(connection)
