#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Talks to the supervisor of a VM of this host, and prints what it says: talk.py NAME STEP...

COMMAND            sends it, and waits for its answer
COMMAND=ARGUMENTS  the same, with a JSON object
COMMAND,COMMAND    sends both at once
EVENT              in capitals: waits for it
"""
import glob
import json
import socket
import sys

name, *steps = sys.argv[1:]
control = socket.socket(socket.AF_UNIX)
control.settimeout(30)
control.connect(*glob.glob(f"/run/lunvm/{name}-*/control"))
lines = control.makefile()


def wait_for(member, value):
    for line in lines:
        print(line.strip(), flush=True)
        if json.loads(line).get(member) == value:
            return
    sys.exit(f"the supervisor has hung up before {value}")


for step in ["qmp_capabilities", *steps]:
    if step.isupper():
        wait_for("event", step)
        continue
    names, _, arguments = step.partition("=")
    commands = names.split(",")
    requests = [{"execute": each, "id": each, "arguments": json.loads(arguments or "{}")} for each in commands]
    control.sendall("".join(map(json.dumps, requests)).encode())
    wait_for("id", commands[-1])
