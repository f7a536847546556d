"""The configuration file, and the secrets that it names."""

import re
import tomllib
from dataclasses import dataclass
from pathlib import Path

MAX_FILE = 64 << 10

# With the options that each needs. The other types multicast, broadcast, start programs or load code from the disk.
INTERFACE_TYPES = {
    "RNodeInterface": {"port", "frequency", "bandwidth", "spreadingfactor", "codingrate"},
    "KISSInterface": {"port"},
    "SerialInterface": {"port"},
    "TCPClientInterface": {"target_host", "target_port"},
    "TCPServerInterface": {"listen_port"},
}

# With these, an interface could be off, or have a passphrase that is no secret.
RESERVED_OPTIONS = ("enabled", "interface_enabled", "passphrase", "pass_phrase")


class ConfigError(Exception):
    def __init__(self, message: str, hint: str = "docs/mesh.md describes the configuration") -> None:
        super().__init__(message)
        self.hint = hint


@dataclass(frozen=True)
class Config:
    identity_file: Path
    passphrase_file: Path
    runtime_directory: Path
    apply_socket: Path
    timeout: float
    interfaces: dict[str, dict[str, str]]
    bridge: bytes | None
    machines: dict[str, bytes]


def read(file: Path) -> Config:
    text = _read(file)
    try:
        return _parse(tomllib.loads(text), file.parent)
    except ValueError as error:
        raise ConfigError(f"`{file}` cannot be used: {error}") from error


def read_identity(file: Path) -> bytes:
    try:
        return _key(f"the identity `{file}`", _read(file).strip())
    except ValueError as error:
        raise ConfigError(str(error), "`openssl rand -hex 64` makes one") from error


def read_passphrase(file: Path) -> str:
    passphrase = _read(file).strip()
    if not re.fullmatch(r"[-A-Za-z0-9+/=_ ]{20,}", passphrase):
        raise ConfigError(
            f"the passphrase `{file}` must be one line of at least 20 letters, digits, spaces or -+/=_",
            "`openssl rand -hex 32` makes one; all machines need the same",
        )
    return passphrase


def _read(file: Path) -> str:
    try:
        with file.open("rb") as stream:
            content = stream.read(MAX_FILE + 1)
    except OSError as error:
        raise ConfigError(f"failed to read `{file}`: {error.strerror}") from error
    if len(content) > MAX_FILE:
        raise ConfigError(f"`{file}` has more than {MAX_FILE} bytes")
    return content.decode("utf-8-sig", "replace")


def _parse(table: dict[str, object], folder: Path) -> Config:
    def path(key: str, default: str | None = None) -> Path:
        return folder / _text(key, table.pop(key, default), r"[^\0]+", "a path")

    timeout = table.pop("timeout-seconds", 20)
    if not isinstance(timeout, int | float) or not 1 <= timeout <= 120:
        raise ValueError("timeout-seconds must be a number from 1 to 120")
    interfaces, machines = (_table(key, table.pop(key, {})) for key in ("interfaces", "machines"))
    config = Config(
        identity_file=path("identity-file"),
        passphrase_file=path("passphrase-file"),
        runtime_directory=path("runtime-directory", "/run/hatrack-mesh"),
        apply_socket=path("apply-socket", "/run/hatrack-apply/mesh"),
        timeout=timeout,
        interfaces={name: _interface(f"interfaces.{name}", options) for name, options in interfaces.items()},
        bridge=_key("bridge", table.pop("bridge")) if "bridge" in table else None,
        machines={name: _key(f"machines.{name}", key) for name, key in machines.items()},
    )
    if table:
        raise ValueError(f"unknown key {min(table)!r}")
    if not config.interfaces:
        raise ValueError("it lists no interface")
    if bool(config.bridge) == bool(config.machines):
        raise ValueError("it needs either `bridge` or `machines`")
    return config


def _interface(name: str, value: object) -> dict[str, str]:
    options = _table(name, value)
    kind = str(options.get("type"))
    if kind not in INTERFACE_TYPES:
        raise ValueError(f"{name}.type must be one of {', '.join(INTERFACE_TYPES)}")
    if reserved := options.keys() & RESERVED_OPTIONS:
        raise ValueError(f"{name}.{min(reserved)} cannot be set: each listed interface runs, with passphrase-file")
    if missing := INTERFACE_TYPES[kind] - options.keys():
        raise ValueError(f"{name}.{min(missing)} is missing")
    # Other characters are syntax in the file of rns.
    pattern, expected = r"[-\w.:/@+=% ]+", "a number, a boolean, or letters, digits and -_.:/@+=%"
    return {key: _text(f"{name}.{key}", str(option), pattern, expected) for key, option in options.items()}


def _table(name: str, value: object) -> dict[str, object]:
    if not isinstance(value, dict):
        raise ValueError(f"{name} must be a table")
    for key in value:
        _text(f"the key {key!r} of {name}", key, r"[-A-Za-z0-9_]+", "letters, digits, - and _")
    return value


def _key(name: str, value: object) -> bytes:
    return bytes.fromhex(_text(name, value, r"[0-9a-f]{128}", "128 hexadecimal digits in lower case"))


def _text(name: str, value: object, pattern: str, expected: str) -> str:
    if not isinstance(value, str) or not re.fullmatch(pattern, value):
        raise ValueError(f"{name} must be {expected}")
    return value
