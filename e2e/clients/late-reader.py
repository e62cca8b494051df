"""Reads streams as docker-py does on a busy machine: the header late and through a buffer, the rest without it."""

import json
import socket
import sys
import time

UPGRADE = "Connection: Upgrade\r\nUpgrade: tcp\r\n"


def post(path, body, headers="Connection: close\r\n"):
    connection = socket.socket(socket.AF_UNIX)
    connection.settimeout(30)
    connection.connect(sys.argv[1])
    text = json.dumps(body) if body else ""
    length = f"Content-Type: application/json\r\nContent-Length: {len(text)}\r\n"
    connection.sendall(f"POST {path} HTTP/1.1\r\nHost: d\r\n{headers}{length}\r\n{text}".encode())
    return connection


def call(path, body=None):
    return post(path, body).makefile().read().partition("\n\n")[2]


def stream(path, body, headers):
    connection = post(path, body, headers)
    time.sleep(0.5)
    connection.recv(8192)
    return connection.makefile("rb").read()[8:].decode().strip()


def execute(headers):
    created = json.loads(call("/containers/live/exec", {"Cmd": ["echo", "early"], "AttachStdout": True}))
    return stream(f"/exec/{created['Id']}/start", {"Tty": False}, headers)


def attach():
    path = "/containers/" + json.loads(call("/containers/create", {"Image": "busybox", "Cmd": ["echo", "early"]}))["Id"]
    call(f"{path}/start")
    call(f"{path}/wait")
    return stream(f"{path}/attach?logs=1&stdout=1", None, UPGRADE)


print(json.dumps([execute(UPGRADE), execute(""), attach()]))
