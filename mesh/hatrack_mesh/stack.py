"""Starts Reticulum with the listed interfaces and nothing else."""

import fcntl
import functools
import logging
import os
import shutil
import time

import RNS

from .config import Config, ConfigError


def start(config: Config, passphrase: str) -> None:
    # Without a file, rns multicasts. A shared instance would give every local user a way around the passphrase.
    lines = ["[reticulum]", "share_instance = No", "enable_transport = No", "[interfaces]"]
    for name, options in config.interfaces.items():
        lines += [f"[[{name}]]", "enabled = Yes", f"passphrase = {passphrase}"]
        lines += [f"{key} = {value}" for key, value in options.items()]
    folder = config.runtime_directory / "reticulum"
    try:
        config.runtime_directory.mkdir(exist_ok=True)
        # The descriptor stays open, and holds the lock until the process ends.
        fcntl.flock(os.open(config.runtime_directory, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
        # rns does not write its state atomically, and none of it is needed again.
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(mode=0o700)
        (folder / "config").write_text("\n".join(lines), "utf-8")
    except OSError as error:
        raise ConfigError(
            f"failed to take the folder `{config.runtime_directory}`: {error.strerror}",
            "runtime-directory must be writable, and no other hatrack-mesh may use it",
        ) from error
    # TCP would agree on packets that a modem behind it cannot send. The file cannot turn this off.
    RNS.Reticulum.LINK_MTU_DISCOVERY = False
    # With a low `bitrate`, rns would unset the MTU, and then fail at each frame of KISS.
    RNS.Interfaces.TCPInterface.TCPClientInterface.AUTOCONFIGURE_MTU = False
    RNS.Reticulum(str(folder), loglevel=RNS.LOG_NOTICE, logdest=_log)


def _log(line: str) -> None:
    _log_once(line.partition("] ")[2], time.monotonic() // 3600)


@functools.lru_cache
def _log_once(text: str, _hour: float) -> None:
    """rns reports a missing radio every 5 s."""
    logging.warning("rns: %r", text)


def identity(private_key: bytes) -> RNS.Identity:
    return RNS.Identity.from_bytes(private_key)


def peer(public_key: bytes) -> RNS.Identity:
    """Keys are pinned, so a machine announces itself only when rns asks for a path, after a failed link."""
    known = RNS.Identity(create_keys=False)
    known.load_public_key(public_key)
    return known


def destination(machine: RNS.Identity, direction: int) -> RNS.Destination:
    return RNS.Destination(machine, direction, RNS.Destination.SINGLE, "hatrack", "repair")
