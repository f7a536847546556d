"""The command line."""

import argparse
import logging
import os
import signal
import sys
from pathlib import Path

from . import bridge, config, machine, stack
from .config import ConfigError


def run(file: Path) -> None:
    if os.geteuid() == 0:
        raise ConfigError(
            "hatrack-mesh does not run as root, whose orders need no signature", "start it as a user of its own"
        )
    settings = config.read(file)
    identity = stack.identity(config.read_identity(settings.identity_file))
    os.umask(0o007)
    stack.start(settings, config.read_passphrase(settings.passphrase_file))
    if settings.bridge:
        machine.serve(identity, settings.bridge, settings.apply_socket, settings.timeout)
    for name, key in settings.machines.items():
        bridge.serve(settings.runtime_directory / f"{name}.sock", bridge.Client(identity, key, settings.timeout))
    logging.info("carrying calls")
    # rns ends the process on SIGINT and SIGTERM.
    while True:
        signal.pause()


def main() -> int:
    parser = argparse.ArgumentParser("hatrack-mesh", description="Carries the repair calls of hatrack over Reticulum")
    commands = parser.add_subparsers(dest="command", required=True)
    for name, file, text in [
        ("run", "CONFIG", "start the interfaces of a configuration, and carry calls"),
        ("public-key", "IDENTITY", "print the public key of an identity file"),
    ]:
        commands.add_parser(name, help=text, description=text).add_argument("file", metavar=file, type=Path)
    arguments = parser.parse_args()
    logging.basicConfig(format="%(message)s", level=logging.INFO)
    try:
        if arguments.command == "run":
            run(arguments.file)
        else:
            print(stack.identity(config.read_identity(arguments.file)).get_public_key().hex())
    except ConfigError as error:
        print(f"error: {error}\nhint: {error.hint}", file=sys.stderr)
        return 2
    return 0


if __name__ == "__main__":
    sys.exit(main())
