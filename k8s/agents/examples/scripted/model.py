"""A stand-in for a model behind an OpenAI-compatible API: it adds the numbers in the last message.

    model.py PORT
"""

import json
import re
import signal
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer


class Model(BaseHTTPRequestHandler):
    def do_POST(self):
        if self.path != "/v1/chat/completions":
            self.send_error(404)
            return
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        total = sum(map(int, re.findall(r"\d+", request["messages"][-1]["content"])))
        choice = {"index": 0, "message": {"role": "assistant", "content": str(total)}, "finish_reason": "stop"}
        body = json.dumps({"object": "chat.completion", "choices": [choice]}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


# The first process of a container ignores signals without a handler.
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
server = HTTPServer(("127.0.0.1", int(sys.argv[1])), Model)
print("listening on port", server.server_port, file=sys.stderr, flush=True)
server.serve_forever()
