"""On the bridge: a Unix socket for each machine, whose calls go over a link.

Each call is tried once. The caller repeats it, because only the caller knows when an order expires.
"""

import contextlib
import socket
import socketserver
import threading
import time
from collections.abc import Callable
from pathlib import Path

import RNS

from . import messages, stack
from .config import ConfigError

# Seconds for a transfer that makes progress. The caller waits longer.
MAX_TRANSFER = 300

# An idle link stays for this many timeouts: long enough for the polls of an order. Its keepalives would cost airtime.
LINGER = 4


class Client:
    """The link to one machine, for one thread."""

    def __init__(self, identity: RNS.Identity, key: bytes, timeout: float) -> None:
        self.timeout = timeout
        self._identity = identity
        self._destination = stack.destination(stack.peer(key), RNS.Destination.OUT)
        self._link: RNS.Link | None = None
        self._used = time.monotonic()

    def call(self, line: bytes) -> bytes:
        try:
            link = self._open()
            receipt = link.request(messages.REQUEST_PATH, messages.pack(line), timeout=self.timeout)
            if receipt:
                self._wait(link, receipt.concluded)
            if not receipt or receipt.get_response() is None:
                raise ConnectionError("the machine has opened a link, but has not replied")
            return messages.unpack(receipt.get_response(), messages.MAX_REPLY)
        except OSError:
            # A link whose identification was lost looks sound, and never answers.
            self._close()
            raise
        finally:
            self._used = time.monotonic()

    def close_if_idle(self) -> None:
        if time.monotonic() - self._used > LINGER * self.timeout:
            self._close()

    def _open(self) -> RNS.Link:
        if self._link is not None and self._link.status == RNS.Link.ACTIVE:
            return self._link
        self._close()
        # The status changes before the last packet of the handshake is sent, and the callback comes after it.
        established = threading.Event()
        link = self._link = RNS.Link(self._destination, lambda _: established.set())
        messages.limit_transfers(link, messages.MAX_REPLY)
        self._wait(link, established.is_set)
        if not established.is_set():
            raise ConnectionError("the machine does not answer by radio")
        link.identify(self._identity)
        return link

    def _wait(self, link: RNS.Link, is_done: Callable[[], bool]) -> None:
        """Also returns when the link has closed or stalled: rns waits 13 minutes for a machine without a known path."""
        began = heard = time.monotonic()
        received = link.rx
        while not is_done() and link.status != RNS.Link.CLOSED:
            now = time.monotonic()
            if link.rx != received:
                received, heard = link.rx, now
            if now - heard > self.timeout or now - began > MAX_TRANSFER:
                return
            time.sleep(0.02)

    def _close(self) -> None:
        link, self._link = self._link, None
        if link is not None:
            # The machine may close it at the same moment.
            with contextlib.suppress(OSError):
                link.teardown()


def serve(path: Path, client: Client) -> None:
    """Answers one call after the other, on a thread of its own: a silent machine delays no other."""

    def answer(connection: socket.socket) -> bytes:
        try:
            line = messages.read(connection, messages.MAX_CALL)
            # This fails if the caller has given up meanwhile, whose order may have expired.
            connection.send(b"")
            return client.call(line)
        except OSError as error:
            return messages.unanswered(str(error))

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            self.request.settimeout(client.timeout)
            # The caller may have gone.
            with contextlib.suppress(OSError):
                self.request.sendall(answer(self.request))

    class Server(socketserver.UnixStreamServer):
        def service_actions(self) -> None:
            client.close_if_idle()

    try:
        path.unlink(missing_ok=True)
        server = Server(str(path), Handler)
    except OSError as error:
        raise ConfigError(f"failed to listen on `{path}`: {error}", "choose another runtime-directory") from error
    threading.Thread(target=server.serve_forever, daemon=True).start()
