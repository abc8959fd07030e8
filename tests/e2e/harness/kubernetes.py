"""As much of Kubernetes' API as helm asks when it renders a chart: the installed StatefulSet and its volume claims."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

VERSION = {"major": "1", "minor": "34", "gitVersion": "v1.34.0"}
CLAIM = {"apiVersion": "v1", "kind": "PersistentVolumeClaim"}


class Kubernetes:
    """The API of a cluster that knows the kinds of `objects`, and runs the StatefulSet among them; `address` is its URL."""

    def __init__(self, objects, namespace, claims=()):
        answers = {"/version": VERSION, "/api": {"kind": "APIVersions", "versions": ["v1"]}, **kinds([*objects, CLAIM])}
        for name in claims:
            path = f"/api/v1/namespaces/{namespace}/persistentvolumeclaims/{name}"
            answers[path] = {**CLAIM, "metadata": {"name": name}}
        (running,) = [found for found in objects if found["kind"] == "StatefulSet"]
        answers[f"/apis/apps/v1/namespaces/{namespace}/statefulsets/{running['metadata']['name']}"] = running

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                found = answers.get(self.path.partition("?")[0])
                status = {"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound", "code": 404}
                body = json.dumps(found or status).encode()
                self.send_response(200 if found else 404)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.address = f"http://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()


def kinds(objects):
    """What the API says of the kinds of these objects, by path."""
    versions = {}
    for version, kind in {(found["apiVersion"], found["kind"]) for found in objects}:
        resource = {"name": f"{kind.lower()}s", "kind": kind, "namespaced": True, "verbs": ["get"]}
        versions.setdefault(version, []).append(resource)
    groups = [
        {
            "name": version.partition("/")[0],
            "versions": [{"groupVersion": version, "version": version.partition("/")[2]}],
        }
        for version in versions
        if "/" in version
    ]
    lists = {
        f"/{'apis' if '/' in version else 'api'}/{version}": {
            "kind": "APIResourceList",
            "groupVersion": version,
            "resources": resources,
        }
        for version, resources in versions.items()
    }
    return {"/apis": {"kind": "APIGroupList", "groups": groups}, **lists}
