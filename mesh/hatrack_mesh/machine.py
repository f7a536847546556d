"""Behind the radio: passes the calls of the bridge to hatrack-apply."""

import logging
import socket
from pathlib import Path

import RNS

from . import messages, stack


def serve(identity: RNS.Identity, bridge_key: bytes, apply_socket: Path, timeout: float) -> None:
    bridge = stack.peer(bridge_key)

    def identified(link: RNS.Link, caller: RNS.Identity) -> None:
        if caller.hash != bridge.hash:
            logging.warning("refused the key %s, which is not that of the bridge", caller.get_public_key().hex())
            link.teardown()

    def established(link: RNS.Link) -> None:
        link.set_remote_identified_callback(identified)
        messages.limit_transfers(link, messages.MAX_CALL)

    # rns counts the parameters.
    def answer(_path: str, data: object, _id: bytes, _caller: RNS.Identity, _time: float) -> bytes:
        try:
            reply = _call(apply_socket, messages.unpack(data, messages.MAX_CALL), timeout)
        except OSError as error:
            logging.warning("failed to pass a call to `%s`: %s", apply_socket, error)
            reply = messages.unanswered(f"the radio works, but hatrack-apply does not answer: {error}")
        return messages.pack(reply)

    destination = stack.destination(identity, RNS.Destination.IN)
    destination.set_link_established_callback(established)
    destination.register_request_handler(messages.REQUEST_PATH, answer, RNS.Destination.ALLOW_LIST, [bridge.hash])


def _call(path: Path, line: bytes, timeout: float) -> bytes:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(timeout)
        connection.connect(str(path))
        connection.sendall(line)
        return messages.read(connection, messages.MAX_REPLY)
