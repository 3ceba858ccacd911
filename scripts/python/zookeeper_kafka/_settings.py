"""Writes settings in the format of Java's properties."""

import re
from collections.abc import Iterable, Mapping
from pathlib import Path

Settings = Mapping[str, str | int | float | bool | Path]
"""Keys of `server.properties`, of `zoo.cfg` or of a topic, with their values."""


def refuse_keys(settings: Settings, reserved: Iterable[str]) -> None:
    for key in reserved:
        if key in settings:
            raise ValueError(f"{key} cannot be set, because the package chooses the servers' ids, ports and folders.")


def format_value(value: object) -> str:
    if isinstance(value, bool):
        return str(value).lower()
    # A server has a working folder of its own.
    if isinstance(value, Path):
        return str(value.absolute())
    return str(value)


def write_properties(file: Path, settings: Settings) -> None:
    lines = [f"{_escape(key)}={_escape(format_value(value))}\n" for key, value in settings.items()]
    file.write_text("".join(lines), encoding="ascii")


def _escape(text: str) -> str:
    """Escapes a leading blank, backslashes, and all characters that are not printable ASCII."""
    return re.sub(r"^ |\\|[^ -~]", _escape_character, text)


def _escape_character(found: re.Match[str]) -> str:
    code_units = found[0].encode("utf-16-be").hex(" ", 2).split()
    return "".join(f"\\u{unit}" for unit in code_units)
