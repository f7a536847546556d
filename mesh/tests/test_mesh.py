"""Real processes of hatrack-mesh and rns. A socket that returns each line stands behind the machine."""

import base64
import itertools
import json
import os
import random
import signal
import socket
import socketserver
import subprocess
import sys
import tempfile
import threading
import time
import tty
import unittest
from collections.abc import Callable
from pathlib import Path

from hatrack_mesh import messages, stack

# Only guards against a hang.
PATIENCE = 180

# Python may lie where only root can look.
NOBODY = ["setpriv", "--reuid", "nobody", "--inh-caps", "+dac_override", "--ambient-caps", "+dac_override"]
PROGRAM = [sys.executable, "-m", "hatrack_mesh"]
PASSPHRASE = "correct horse battery staple"
PORTS = itertools.count(4242)


def setUpModule() -> None:
    if not {"near", "far"} <= {name for _, name in socket.if_nameindex()}:
        raise RuntimeError("these tests need a network of their own: start them with mesh/tests/run")


def private_key(name: str) -> bytes:
    return random.Random(name).randbytes(64)


def public_key(name: str) -> str:
    return stack.identity(private_key(name)).get_public_key().hex()


def noise(length: int) -> bytes:
    return base64.b64encode(random.Random(length).randbytes(length))[: length - 1] + b"\n"


def until(is_so: Callable[[], object]) -> None:
    end = time.monotonic() + PATIENCE
    while not is_so():
        assert time.monotonic() < end, "it has not happened"
        time.sleep(0.05)


def sockets(*tables: str) -> list[list[str]]:
    return [row.split() for table in tables for row in Path(f"/proc/net/{table}").read_text().splitlines()[1:]]


def rnode(host: int, other_host: int) -> None:
    """Stands in for the firmware: it tells that it is there and its version, confirms settings, and passes data on."""
    answers, rest = {0x08: b"\x08\x46", 0x50: b"\x50\x01\x50"}, b""
    while True:
        *frames, rest = (rest + os.read(host, 4096)).split(b"\xc0")
        for frame in filter(None, frames):
            os.write(host if frame[0] else other_host, b"\xc0" + answers.get(frame[0], frame) + b"\xc0")


class Mesh(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.port = next(PORTS)
        self.server = f"type = 'TCPServerInterface'\nlisten_ip = '127.0.0.1'\nlisten_port = {self.port}"
        self.client = f"type = 'TCPClientInterface'\ntarget_host = '127.0.0.1'\ntarget_port = {self.port}"
        received = self.received = []

        class Echo(socketserver.StreamRequestHandler):
            def handle(self) -> None:
                received.append(self.rfile.readline())
                self.wfile.write(received[-1])

        echo = self.enterContext(socketserver.UnixStreamServer(str(self.folder / "apply"), Echo))
        threading.Thread(target=echo.serve_forever, args=[0.05]).start()
        self.addCleanup(echo.shutdown)

    def configure(self, name: str, interface: str, passphrase: str = PASSPHRASE) -> Path:
        at = self.folder / name
        at.with_suffix(".identity").write_text(private_key(name).hex())
        at.with_suffix(".passphrase").write_text(passphrase)
        role = f"bridge = '{public_key('bridge')}'" if name == "shed" else f"machines.shed = '{public_key('shed')}'"
        at.with_suffix(".toml").write_text(
            f"identity-file = '{name}.identity'\npassphrase-file = '{at}.passphrase'\nruntime-directory = '{at}'\n"
            f"apply-socket = '{self.folder}/apply'\ntimeout-seconds = 2\n{role}\n[interfaces.radio]\n{interface}"
        )
        return at.with_suffix(".toml")

    def spawn(self, name: str, command: list[str | Path]) -> subprocess.Popen[bytes]:
        with (self.folder / f"{name}.log").open("w") as log:
            process = self.enterContext(subprocess.Popen(NOBODY + command, stdout=log, stderr=log))
        self.addCleanup(process.kill)
        return process

    def start(
        self, name: str, interface: str, passphrase: str = PASSPHRASE, program: list[str] = PROGRAM
    ) -> subprocess.Popen[bytes]:
        process = self.spawn(name, [*program, "run", self.configure(name, interface, passphrase)])
        until(lambda: "carrying calls" in self.log(name) or process.poll() is not None)
        self.assertIsNone(process.poll(), self.log(name))
        return process

    def log(self, name: str) -> str:
        return (self.folder / f"{name}.log").read_text()

    def call(self, line: bytes, caller: str = "bridge") -> bytes:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(PATIENCE)
            connection.connect(str(self.folder / caller / "shed.sock"))
            connection.sendall(line)
            return messages.read(connection, messages.MAX_REPLY)

    def assert_carried(self, line: bytes) -> None:
        until(lambda: self.call(line) == line)

    def assert_refused(self, file: Path, words: str, user: list[str] = NOBODY) -> None:
        ended = subprocess.run([*user, *PROGRAM, "run", file], capture_output=True, text=True, timeout=PATIENCE)
        self.assertEqual(ended.returncode, 2, ended.stderr)
        self.assertRegex(ended.stderr, r"\Aerror: .*\nhint: .*\n\Z")
        self.assertIn(words, ended.stderr)

    def test_only_listed_interfaces_start_and_nothing_multicasts(self) -> None:
        left_behind = self.folder / "shed/reticulum/config"
        left_behind.parent.mkdir(parents=True)
        left_behind.write_text("[interfaces]\n[[default]]\ntype = AutoInterface\nenabled = Yes")
        self.start("shed", self.server)
        self.start("bridge", self.client)
        self.assert_carried(b"hello\n")
        self.assertEqual(sockets("udp", "udp6", "raw", "raw6", "packet"), [])
        self.assertEqual([row[1] for row in sockets("tcp", "tcp6") if row[3] == "0A"], [f"0100007F:{self.port:04X}"])
        counters = Path("/proc/net/snmp6")
        self.assertRegex(counters.read_text(), r"Udp6OutDatagrams\s+0\n")

        # The same observations do find the defaults of rns.
        defaults = "import importlib.util, signal, sys, RNS; RNS.Reticulum(sys.argv[1]); signal.pause()"
        self.spawn("defaults", [sys.executable, "-c", defaults, self.folder / "defaults"])
        until(lambda: sockets("udp6") and ["Udp6OutDatagrams", "0"] not in sockets("snmp6"))

    def test_serial_line_carries_calls(self) -> None:
        ends = [os.openpty(), os.openpty()]
        for name, (near, port), (far, _) in zip(["shed", "bridge"], ends, reversed(ends), strict=True):
            tty.setraw(port)
            self.addCleanup(self.enterContext(subprocess.Popen(["cat"], stdin=near, stdout=far)).kill)
            self.start(name, f"type = 'SerialInterface'\nport = '{os.ttyname(port)}'")
        self.assert_carried(noise(1500))

    def test_rnodes_carry_calls_also_if_plugged_in_later(self) -> None:
        settings = "frequency = 868100000\nbandwidth = 125000\ntxpower = 7\nspreadingfactor = 7\ncodingrate = 5"
        ends = [os.openpty(), os.openpty()]
        for name, (near, port), (far, _) in zip(["shed", "bridge"], ends, reversed(ends), strict=True):
            link = self.folder / f"{name}.tty"
            self.start(name, f"type = 'RNodeInterface'\nport = '{link}'\nairtime_limit_long = 1\n{settings}")
            tty.setraw(port)
            threading.Thread(target=rnode, args=[near, far], daemon=True).start()
            link.symlink_to(os.ttyname(port))
        self.assert_carried(noise(1500))

    def test_call_of_a_caller_that_has_gone_is_not_sent(self) -> None:
        self.start("shed", self.server)
        bridge = self.start("bridge", self.client)
        bridge.send_signal(signal.SIGSTOP)
        os.waitpid(bridge.pid, os.WUNTRACED)
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(self.folder / "bridge/shed.sock"))
            connection.sendall(b"late\n")
        bridge.send_signal(signal.SIGCONT)
        self.assert_carried(b"hello\n")
        self.assertEqual(set(self.received), {b"hello\n"})

    def test_slow_modem_behind_tcp_carries_calls(self) -> None:
        modem = self.enterContext(socket.create_server(("127.0.0.1", self.port)))
        modem.settimeout(PATIENCE)
        for name in ["shed", "bridge"]:
            self.start(name, f"{self.client}\nkiss_framing = true\nbitrate = 1200")
        for near, far in itertools.permutations([self.enterContext(modem.accept()[0]) for _ in range(2)]):
            self.addCleanup(self.enterContext(subprocess.Popen(["cat"], stdin=near, stdout=far)).kill)
        self.assert_carried(noise(1500))

    def test_stranger_without_the_passphrase_gets_no_link(self) -> None:
        self.start("shed", self.server)
        stranger = self.start("bridge", self.client, "another passphrase altogether")
        self.assertIn(b"does not answer by radio", self.call(b"stranger\n"))
        stranger.terminate()
        self.assertEqual(stranger.wait(PATIENCE), 0)
        self.start("bridge", self.client)
        self.assert_carried(b"hello\n")
        self.assertEqual(set(self.received), {b"hello\n"})

    def test_passphrase_without_the_key_of_the_bridge_gets_no_reply(self) -> None:
        self.start("shed", self.server)
        self.start("neighbour", self.client)
        for line in [b"neighbour\n", noise(2000)]:
            until(lambda line=line: b"link" in self.call(line, "neighbour"))
        until(lambda: self.call(b"again\n", "neighbour") and public_key("neighbour") in self.log("shed"))
        self.start("bridge", self.client)
        self.assert_carried(b"hello\n")
        self.assertEqual(set(self.received), {b"hello\n"})

    def test_large_call_is_refused_at_both_ends(self) -> None:
        self.start("shed", self.server)
        bridge = self.start("bridge", self.client)
        self.assert_carried(noise(messages.MAX_CALL))
        self.assertIn("at most 32768 bytes", json.loads(self.call(noise(messages.MAX_CALL + 1)))["unanswered"])
        bridge.kill()
        bridge.wait()
        unlimited = "from hatrack_mesh import __main__, messages; messages.MAX_CALL = 1 << 20; __main__.main()"
        self.start("bridge", self.client, program=[sys.executable, "-c", unlimited])
        self.assert_carried(b"hello\n")
        until(lambda: b"has not replied" in self.call(noise(64 << 10)) and "refused a transfer" in self.log("shed"))
        self.assertNotIn("at most", self.log("shed"), "the transfer ends before it is complete")
        until(lambda: b"at most 32768 bytes" in self.call(b"a" * 500_000 + b"\n"))
        self.assertEqual(max(map(len, self.received)), messages.MAX_CALL)

    def test_missing_apply_is_told_from_a_silent_radio(self) -> None:
        (self.folder / "apply").unlink()
        self.start("shed", self.server)
        self.start("bridge", self.client)
        until(lambda: b"the radio works, but hatrack-apply" in self.call(b"hello\n"))

    def test_damaged_message_is_refused(self) -> None:
        for data in [None, "text", b"", b"\xff" * 9, messages.pack(noise(99))[:-5], messages.pack(b"no end")]:
            with self.subTest(data), self.assertRaises(messages.MessageError):
                messages.unpack(data, 100)

    def test_root_is_refused(self) -> None:
        self.assert_refused(self.configure("shed", self.server), "does not run as root", user=[])

    def test_second_process_is_refused(self) -> None:
        self.start("shed", self.server)
        self.assert_refused(self.folder / "shed.toml", "no other hatrack-mesh")

    def test_mistakes_are_refused_before_anything_starts(self) -> None:
        for passphrase in ["", "short", "#" * 30]:
            self.assert_refused(self.configure("shed", self.server, passphrase), "at least 20")
        file = self.configure("shed", self.server)
        sound = file.read_text()
        for old, new, words in [
            *[("TCPServer", kind, "type must be one of") for kind in ["Auto", "UDP", "I2P", "Pipe", "../Own"]],
            ("listen_port", "listen-port", "listen_port is missing"),
            ("listen_ip", "pass_phrase", "pass_phrase cannot be set"),
            ("'127.0.0.1'", r'"a\n[[other]]"', "listen_ip must be"),
            ("interfaces.radio", "interfaces.'a]]'", "the key 'a]]' of interfaces"),
            (f"[interfaces.radio]\n{self.server}", "", "no interface"),
            ("passphrase-file", "#", "passphrase-file must be a path"),
            ("shed.identity", "gone", "No such file"),
            ("shed.identity", "shed.passphrase", "128 hexadecimal digits"),
            ("shed.identity", "/dev/zero", "more than 65536 bytes"),
            ("bridge =", "#", "either `bridge` or `machines`"),
            ("timeout-seconds", "timeout", "unknown key 'timeout'"),
            ("seconds = 2", "seconds = nan", "from 1 to 120"),
            ("seconds = 2", "seconds", "line 5"),
        ]:
            with self.subTest(words):
                file.write_text(sound.replace(old, new))
                self.assert_refused(file, words)
        self.assertFalse((self.folder / "shed").exists())
