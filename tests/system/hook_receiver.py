"""A mail server and a webhook on loopback for suite-systemd. Prints what they receive.

    hook_receiver.py SMTP_PORT HTTP_PORT
"""

import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from socketserver import StreamRequestHandler, ThreadingTCPServer


class Mail(StreamRequestHandler):
    def handle(self) -> None:
        self.wfile.write(b"220 localhost\r\n")
        while (command := self.rfile.readline()) and not command.startswith(b"QUIT"):
            if command.startswith(b"DATA"):
                self.wfile.write(b"354 Continue\r\n")
                while (line := self.rfile.readline()) not in (b".\r\n", b""):
                    print("smtp:", line.decode().rstrip(), flush=True)
            self.wfile.write(b"250 OK\r\n")
        self.wfile.write(b"221 Bye\r\n")


class Webhook(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        print("http:", self.rfile.read(int(self.headers["Content-Length"])).decode().rstrip(), flush=True)
        self.send_response(204)
        self.end_headers()


if __name__ == "__main__":
    mail = ThreadingTCPServer(("127.0.0.1", int(sys.argv[1])), Mail)
    webhook = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), Webhook)
    threading.Thread(target=mail.serve_forever).start()
    print("ready", flush=True)
    webhook.serve_forever()
