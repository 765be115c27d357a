"""An HTTP server for the test of a rolling deploy: web_server.py PORT

It listens once the file PORT.start exists. On SIGTERM, it lets the request finish whose client holds the lock on the file
`requests`, closes its port, and exits once PORT.exit exists. The test thus decides how long each phase takes.
"""

import fcntl
import os
import signal
import sys
import threading
import time
from http.server import SimpleHTTPRequestHandler
from socketserver import ThreadingTCPServer


def wait_for(path: str) -> None:
    while not os.path.exists(path):
        time.sleep(0.01)


def main(port: str) -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    wait_for(f"{port}.start")
    ThreadingTCPServer.allow_reuse_address = True
    server = ThreadingTCPServer(("127.0.0.1", int(port)), SimpleHTTPRequestHandler)
    threading.Thread(target=server.serve_forever, args=[0.01]).start()
    signal.sigwait([signal.SIGTERM])
    with open("requests") as requests:
        fcntl.flock(requests, fcntl.LOCK_EX)
        server.shutdown()
        server.server_close()
    print("port closed", flush=True)
    wait_for(f"{port}.exit")


main(sys.argv[1])
