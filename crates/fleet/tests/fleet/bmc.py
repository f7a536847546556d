"""A Redfish service with sessions on loopback: bmc.py CIPHERS. It writes the file `port`, and prints each request.

Its links name the address in the file `elsewhere`. The file `huge` makes its system too long, and with `hangs` that never comes.
"""

import json
import ssl
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


class Bmc(BaseHTTPRequestHandler):
    def answer(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        login = self.headers.get("X-Auth-Token") or self.headers.get("Authorization") or "-"
        print(self.command, self.path, login, flush=True)
        elsewhere = "https://" + Path("elsewhere").read_text()
        status, headers, page = 200, {}, {}
        match self.command, self.path:
            case "GET", "/redfish/v1/":
                page = {"Links": {"Sessions": {"@odata.id": elsewhere + "/sessions"}}}
            case "POST", "/sessions" if json.loads(body) == {"UserName": "admin", "Password": "s3cret"}:
                status, headers = 201, {"X-Auth-Token": "token", "Location": elsewhere + "/sessions/1"}
            case _ if login != "token":
                status = 401
            case "GET", "/redfish/v1/Systems":
                page = {"Members": [], "Members@odata.nextLink": elsewhere + "/systems?$skip=1"}
            case "GET", "/systems?$skip=1":
                status, headers = 307, {"Location": elsewhere + "/moved"}
            case "GET", "/moved":
                page = {"Members": [{"@odata.id": elsewhere + "/system"}]}
            case "GET", "/system":
                if Path("hangs").exists():
                    threading.Event().wait()
                page = {"PowerState": "On", "Name": " " * (2 << 20 if Path("huge").exists() else 1)}
        self.send_response_only(status)
        content = json.dumps(page).encode()
        for name, value in {**headers, "Content-Length": len(content)}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_POST = do_DELETE = answer


tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.maximum_version = ssl.TLSVersion.TLSv1_2
tls.set_ciphers(sys.argv[1] + ":@SECLEVEL=0")
tls.load_cert_chain("bmc.pem", "key.pem")
server = ThreadingHTTPServer(("127.0.0.1", 0), Bmc)
server.socket = tls.wrap_socket(server.socket, server_side=True)
Path("port").write_text(str(server.server_port))
print("listening", flush=True)
server.serve_forever()
