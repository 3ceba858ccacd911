#!/usr/bin/env python3
"""Reads the configuration of an image from a final stage of the Dockerfile.

An instruction that this script cannot read as Docker does is an error, so both ways to build an image agree.
"""

import argparse
import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

TEXT_FIELDS = {"USER": "User", "WORKDIR": "WorkingDir", "STOPSIGNAL": "StopSignal"}
SET_FIELDS = {"EXPOSE": "ExposedPorts", "VOLUME": "Volumes"}
DURATION_FIELDS = {"--interval": "Interval", "--timeout": "Timeout", "--start-period": "StartPeriod"}
NANOSECONDS_PER_SECOND = 10**9


def read_stage(dockerfile: Path, stage: str) -> Iterator[str]:
    """Yields the instructions of a stage that follow the copy of its files."""
    lines = [line.strip() for line in dockerfile.read_text(encoding="utf-8").splitlines()]
    header = f"FROM scratch AS {stage}"
    if header not in lines:
        sys.exit(f"{dockerfile} has no line '{header}'.")

    copy = f"COPY --from=build /images/{stage}/ /"
    for line in lines[lines.index(header) + 1 :]:
        if line.startswith("FROM "):
            return
        if line and not line.startswith("#") and line != copy:
            yield line


def split_words(text: str) -> list[str]:
    if re.search(r"""["'$\\]""", text):
        raise ValueError("quotes, variables and backslashes are not supported")
    return text.split()


def parse_pairs(text: str) -> dict[str, str]:
    pairs = {}
    for word in split_words(text):
        name, separator, value = word.partition("=")
        if not separator:
            raise ValueError(f"{word} does not have the form NAME=VALUE")
        pairs[name] = value
    return pairs


def parse_command(text: str) -> list[str]:
    # Docker gives any other form to a shell, which would be process 1.
    if not text.startswith("["):
        raise ValueError("the command must be a JSON array")
    return list(json.loads(text))


def parse_health_check(text: str) -> dict[str, object]:
    options, _, command = text.partition("CMD ")
    check: dict[str, object] = {"Test": ["CMD", *parse_command(command)]}

    for option, value in parse_pairs(options).items():
        if option == "--retries":
            check["Retries"] = int(value)
        elif option in DURATION_FIELDS and re.fullmatch(r"\d+s", value):
            check[DURATION_FIELDS[option]] = int(value[:-1]) * NANOSECONDS_PER_SECOND
        else:
            raise ValueError(f"{option}={value} is not a known option with a time in seconds")
    return check


def apply_instruction(config: dict[str, Any], line: str) -> None:
    instruction, _, text = line.partition(" ")
    if instruction in TEXT_FIELDS:
        config[TEXT_FIELDS[instruction]] = " ".join(split_words(text))
    elif instruction in SET_FIELDS:
        config[SET_FIELDS[instruction]].update({word: {} for word in split_words(text)})
    elif instruction == "ENV":
        config["Env"] += [f"{name}={value}" for name, value in parse_pairs(text).items()]
    elif instruction == "LABEL":
        config["Labels"].update(parse_pairs(text))
    elif instruction == "ENTRYPOINT":
        config["Entrypoint"] = parse_command(text)
    elif instruction == "HEALTHCHECK":
        config["Healthcheck"] = parse_health_check(text)
    else:
        raise ValueError("a final stage may only configure its image, and image.sh adds the files")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("dockerfile", type=Path)
    parser.add_argument("stage")
    parser.add_argument("part", choices=["json", "user", "volumes"], help="the part to print")
    parser.add_argument("--image-version", help="a label, which the Dockerfile cannot compute")
    arguments = parser.parse_args()

    config: dict[str, Any] = {"Env": [], "ExposedPorts": {}, "Volumes": {}, "Labels": {}}
    for line in read_stage(arguments.dockerfile, arguments.stage):
        try:
            apply_instruction(config, line)
        except ValueError as error:
            sys.exit(f"Cannot read '{line}' in {arguments.dockerfile}: {error}.")
    if arguments.image_version:
        config["Labels"]["org.opencontainers.image.version"] = arguments.image_version

    if arguments.part == "user":
        print(config["User"].partition(":")[0])
    elif arguments.part == "volumes":
        print(*config["Volumes"])
    else:
        print(json.dumps(config))


if __name__ == "__main__":
    main()
