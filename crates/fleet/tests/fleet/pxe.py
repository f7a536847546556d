"""Asks to boot as firmwares do: pxe.py MAC/ARCHITECTURE[/USER-CLASS]... Prints the MAC addresses that get an offer, until the last one does."""

import socket
import sys


def request(number: int, mac: str, architecture: int, user: str) -> bytes:
    vendor = f"PXEClient:Arch:{architecture:05}:UNDI:003016".encode()
    header = bytes([1, 1, 6, 0, 0, 0, 0, number, 0, 0, 0x80, 0]) + bytes(16) + bytes.fromhex(mac.replace(":", ""))
    options = bytes([99, 130, 83, 99, 53, 1, 1, 93, 2, 0, architecture, 60, len(vendor)]) + vendor
    if user:
        options += bytes([77, len(user)]) + user.encode()
    return header.ljust(236, b"\0") + options + b"\xff"


with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as port:
    port.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
    port.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"eth0")
    port.bind(("", 68))
    port.settimeout(60)
    for number, firmware in enumerate(sys.argv[1:], 1):
        mac, architecture, *user = firmware.split("/")
        port.sendto(request(number, mac, int(architecture), "".join(user)), ("255.255.255.255", 67))
    offered = None
    while offered != mac:
        answer, (server, _) = port.recvfrom(1500)
        if server == "10.99.0.2":
            assert answer[16:20] == bytes(4), "the proxy has given out an address"
            offered = answer[28:34].hex(":")
            print(offered)
