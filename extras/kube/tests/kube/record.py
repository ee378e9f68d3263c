"""Records stored.jsonl: what a real kube-apiserver stores, beside what kubectl shows for it.

Usage: record.py [--all] > stored.jsonl, with etcd, etcdctl, kube-apiserver and kubectl 1.34, and openssl, in PATH.
Without --all it keeps one object of each kind.
"""

import base64
import json
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import time

THING = {
    "apiVersion": "example.com/v1",
    "kind": "Thing",
    "metadata": {"name": "a"},
    "spec": {"numbers": [0, -1, 2**53 + 1, 0.5], "no": None, "text": "é\n", "empty": {}},
}


def run(*words, text=None):
    return subprocess.run(words, input=text, stdout=subprocess.PIPE, text=True, check=True).stdout


def retry(*words, text=None):
    for _ in range(300):
        if subprocess.run(words, input=text, capture_output=True, text=True, check=False).returncode == 0:
            return
        time.sleep(1)
    run(*words, text=text)


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def start(dir, servers):
    """Returns the command lines of etcdctl and kubectl."""
    client, peer, port = f"http://127.0.0.1:{free_port()}", f"http://127.0.0.1:{free_port()}", free_port()
    key, certificate = dir / "key", dir / "certificate"
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=a", "-keyout", key, "-out", certificate)
    (dir / "tokens").write_text("token,admin,admin,system:masters\n")
    etcd = f"etcd --data-dir {dir}/data --listen-client-urls {client} --advertise-client-urls {client} --listen-peer-urls {peer}"
    api = f"""kube-apiserver --etcd-servers {client} --bind-address 127.0.0.1 --secure-port {port} --cert-dir {dir}
        --advertise-address 127.0.0.1 --endpoint-reconciler-type none --service-cluster-ip-range 192.0.2.0/24
        --service-account-key-file {key} --service-account-signing-key-file {key} --service-account-issuer a
        --token-auth-file {dir}/tokens --authorization-mode RBAC --runtime-config api/all=true
        --feature-gates AllAlpha=true,AllBeta=true"""
    for line in etcd, api:
        servers.append(subprocess.Popen(line.split(), stderr=(dir / "log").open("a")))
    kubectl = f"kubectl -s https://127.0.0.1:{port} --token token --insecure-skip-tls-verify --cache-dir {dir}".split()
    retry(*kubectl, "get", "--raw", "/readyz")
    return ["etcdctl", "--endpoints", client], kubectl


def create(dir, kubectl):
    request = run("openssl", "req", "-new", "-key", dir / "key", "-subj", "/CN=a")
    objects = (pathlib.Path(__file__).parent / "objects.yaml").read_text()
    objects = objects.replace("CERTIFICATE", json.dumps((dir / "certificate").read_text()))
    run(*kubectl, "apply", "-f", "-", text=objects.replace("REQUEST", base64.b64encode(request.encode()).decode()))
    retry(*kubectl, "apply", "-f", "-", text=json.dumps(THING))
    run(*kubectl, "delete", "pod", "a", "--wait=false")


def record(etcdctl, kubectl):
    """Yields each stored object that the API serves, requested in its stored version if that is served."""
    resources = {}
    for line in run(*kubectl, "api-resources", "--verbs=list", "--no-headers").splitlines():
        name, *_, version, _, kind = line.split()
        resources[version.rpartition("/")[0], kind] = name
    stored, shown = json.loads(run(*etcdctl, "get", "--prefix", "/", "-w", "json"))["kvs"], {}
    for kv in sorted(stored, key=lambda kv: not base64.b64decode(kv["key"]).endswith(b"/a")):
        key, value = base64.b64decode(kv["key"]).decode(), base64.b64decode(kv["value"])
        if value.startswith(b"k8s\0"):
            version, kind = (part.decode() for part in re.match(rb"(?s).{8}([\w./]+)\x12.(\w+)", value).groups())
        else:
            version, kind = ("example.com/v1", "Thing") if "things/" in key else map(json.loads(value).get, ["apiVersion", "kind"])
        group, _, version = version.rpartition("/")
        if (group, kind) not in resources:
            print("not served:", key, kind, version, file=sys.stderr)
            continue
        is_crd = kind == "CustomResourceDefinition"
        if kind not in shown:
            resource = f"{resources[group, kind]}.{'v1' if is_crd else version}.{group}"
            shown[kind] = json.loads(run(*kubectl, "get", resource, "-A", "-o", "json", "--show-managed-fields"))["items"]
        elif "--all" not in sys.argv and not is_crd:
            continue
        for item in shown[kind]:
            if item["metadata"]["resourceVersion"] == str(kv["mod_revision"]):
                yield {"key": key, "revision": kv["mod_revision"], "stored": kv["value"], "shown": item}


def main():
    servers = []
    with tempfile.TemporaryDirectory() as dir:
        try:
            etcdctl, kubectl = start(pathlib.Path(dir), servers)
            create(pathlib.Path(dir), kubectl)
            for line in record(etcdctl, kubectl):
                print(json.dumps(line, separators=(",", ":")))
        finally:
            for server in servers:
                server.kill()
                server.wait()


main()
