# What scripts do with proxmoxer. Each line that is printed is one JSON text.
import io
import json
import sys
import time

import urllib3
from proxmoxer import ProxmoxAPI, ResourceException

urllib3.disable_warnings()
host = ProxmoxAPI(sys.argv[1], user="terraform@pve", token_name="tf", token_value="secret", verify_ssl=False)
node = host.nodes("pve1")


def tell(text):
    print(json.dumps(text), flush=True)


def refused(call, **parameters):
    try:
        return "it was taken: %s" % call(**parameters)
    except ResourceException as e:
        return str(e)


task = node.qemu(105).delete(purge=1)
tell(node.tasks(task).status.get()["status"])
while True:
    state = node.tasks(task).status.get()
    if state["status"] == "stopped":
        break
    time.sleep(0.1)
tell(state["exitstatus"])
tell(refused(node.qemu(105).delete))

tell(node.qemu(911).config.get()["name"])
sys.stdin.readline()
tell(refused(node.qemu(911).delete))

iso = io.BytesIO(b"a small disc")
iso.name = "boot.iso"
node.storage("local").upload.create(content="iso", filename=iso)
tell([v["volid"] for v in node.storage("local").content.get() if v["content"] == "iso"][0])
