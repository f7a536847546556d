"""Calls and replies: lines on a socket, and compressed on a link."""

import json
import logging
import socket
import zlib

import RNS

REQUEST_PATH = "call"

# In bytes, before compression. A reply has room for the longest line of a journal, escaped.
MAX_CALL = 32 << 10
MAX_REPLY = 128 << 10


class MessageError(OSError):
    """A message that is too large, cut off or damaged."""


def read(connection: socket.socket, limit: int) -> bytes:
    with connection.makefile("rb") as stream:
        line = stream.readline(limit)
    if not line.endswith(b"\n"):
        raise MessageError(f"expected a line of at most {limit} bytes")
    return line


def pack(line: bytes) -> bytes:
    """rns compresses only what exceeds a packet, and with bzip2, which gains little at these sizes."""
    return zlib.compress(line, 9, -zlib.MAX_WBITS)


def unpack(data: object, limit: int) -> bytes:
    decompressor = zlib.decompressobj(-zlib.MAX_WBITS)
    try:
        line = decompressor.decompress(data, limit + 1) if isinstance(data, bytes) else b""
    except zlib.error as error:
        raise MessageError(f"failed to decompress the message: {error}") from error
    if not decompressor.eof or len(line) > limit or not line.endswith(b"\n"):
        raise MessageError(f"expected a compressed line of at most {limit} bytes")
    return line


def unanswered(why: str) -> bytes:
    """The reply to a call of which it is not known whether it has arrived."""
    return json.dumps({"unanswered": why}).encode() + b"\n"


def limit_transfers(link: RNS.Link, limit: int) -> None:
    """rns accepts a transfer of any size from anybody, and looks at the sender only afterwards."""

    def check(resource: RNS.Resource) -> None:
        if link.get_remote_identity() is None or resource.split or max(resource.size, resource.total_size) > limit:
            logging.warning("refused a transfer of %d bytes", resource.total_size)
            link.teardown()

    link.set_resource_started_callback(check)
