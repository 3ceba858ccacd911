#!/usr/bin/env python3
"""Packs an installation of install.sh and the package zookeeper_kafka into a wheel, and prints the wheel's path."""

import argparse
import base64
import hashlib
import re
import stat
import sys
import tomllib
import zipfile
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
PROJECT = tomllib.loads((HERE / "pyproject.toml").read_text(encoding="utf-8"))["project"]
PACKAGE = PROJECT["name"].replace("-", "_")

# A wheel has no links, and the broker looks for zk-server next to itself. So both services share Kafka's folder.
FOLDERS = {
    "kafka/bin": "bin",
    "kafka/config": "config",
    "kafka/libs": "libs",
    "zookeeper/bin": "bin",
    "zookeeper/conf": "conf",
    "zookeeper/lib": "libs",
}
# Only deploy.sh uses this program, and the wheel does not have that script.
OMITTED_PROGRAM = "deploy-planner"
SOURCED_SCRIPTS = {"kafka-env.sh", "zkEnv.sh"}
STAGES = {"dev": ".dev", "alpha": "a", "beta": "b", "pre": "rc", "rc": "rc"}

WHEEL = """\
Wheel-Version: 1.0
Generator: build_wheel.py
Root-Is-Purelib: false
Tag: {tag}
"""


class Entry(NamedTuple):
    """A file in the wheel."""

    name: str
    content: bytes
    is_executable: bool = False


def to_python_version(version: str) -> str:
    """Spells a version of cargo as PEP 440 does: 1.3.0-rc.1 becomes 1.3.0rc1."""
    found = re.fullmatch(r"([\d.]+)(?:-([a-z]+)[.-]?(\d*))?(\+[a-z\d.-]+)?", version.lower())
    if found is None or (found[2] and found[2] not in STAGES):
        sys.exit(f"A wheel cannot have the version {version}: name a pre-release with one of {', '.join(STAGES)}.")

    release, stage, number, build = found.groups("")
    if stage:
        release += f"{STAGES[stage]}{int(number or 0)}"
    return release + build.replace("-", ".")


def read_version() -> str:
    manifest = ROOT / "Cargo.toml"
    if not manifest.exists():
        sys.exit("The package needs the whole repository: use its git URL, or a clone.")

    found = re.search(r'^version = "(.+)"$', manifest.read_text(encoding="utf-8"), re.MULTILINE)
    if found is None:
        sys.exit(f"{manifest} names no version.")
    return to_python_version(found[1])


def format_metadata() -> str:
    """Returns the table `project` of pyproject.toml as a wheel's file METADATA."""
    fields = [
        ("Metadata-Version", "2.4"),
        ("Name", PROJECT["name"]),
        ("Version", read_version()),
        ("Summary", PROJECT["description"]),
        ("License-Expression", PROJECT["license"]),
        ("License-File", "LICENSE"),
        ("License-File", "NOTICE"),
        *(("Classifier", classifier) for classifier in PROJECT["classifiers"]),
        ("Requires-Python", PROJECT["requires-python"]),
        *(("Requires-Dist", requirement) for requirement in PROJECT["dependencies"]),
        ("Description-Content-Type", PROJECT["readme"]["content-type"]),
    ]
    header = "".join(f"{name}: {value}\n" for name, value in fields)
    return f"{header}\n{PROJECT['readme']['text']}"


def read_modules() -> Iterator[Entry]:
    folder = HERE / PACKAGE
    for file in [*sorted(folder.glob("*.py")), folder / "py.typed"]:
        yield Entry(f"{PACKAGE}/{file.name}", file.read_bytes())


def read_installation(prefix: Path) -> Iterator[Entry]:
    files = {}
    for source, target in FOLDERS.items():
        folder = prefix / source
        if not folder.is_dir():
            sys.exit(f"{folder} is missing: --prefix must name an installation of install.sh.")

        for file in folder.rglob("*"):
            if file.is_file() and not file.is_symlink() and file.name != OMITTED_PROGRAM:
                files[f"{PACKAGE}/kafka/{target}/{file.relative_to(folder)}"] = file

    for name, file in sorted(files.items()):
        yield Entry(name, file.read_bytes(), bool(file.stat().st_mode & stat.S_IXUSR))


def format_entry_points(prefix: Path) -> str:
    scripts = [*prefix.glob("kafka/bin/*"), *prefix.glob("zookeeper/bin/*")]
    names = {script.name for script in scripts} - SOURCED_SCRIPTS
    commands = dict.fromkeys(sorted(names), f"{PACKAGE}._installation:run_script")

    text = ""
    for group, entries in {"console_scripts": commands, **PROJECT["entry-points"]}.items():
        text += f"[{group}]\n"
        text += "".join(f"{name} = {target}\n" for name, target in entries.items())
    return text


def add_entry(archive: zipfile.ZipFile, entry: Entry) -> None:
    # ZipInfo has a fixed default date, so the same files give the same wheel.
    header = zipfile.ZipInfo(entry.name)
    mode = 0o755 if entry.is_executable else 0o644
    header.external_attr = (stat.S_IFREG | mode) << 16
    archive.writestr(header, entry.content, zipfile.ZIP_DEFLATED)


def write_archive(path: Path, entries: Iterable[Entry], record_name: str) -> None:
    """Writes the entries, and then the list of their hashes."""
    record = ""
    with zipfile.ZipFile(path, "w") as archive:
        for entry in entries:
            add_entry(archive, entry)
            digest = hashlib.sha256(entry.content).digest()
            encoded = base64.urlsafe_b64encode(digest).decode().rstrip("=")
            record += f"{entry.name},sha256={encoded},{len(entry.content)}\n"

        record += f"{record_name},,\n"
        add_entry(archive, Entry(record_name, record.encode()))


def pack(prefix: Path, notice: Path, platform: str, out: Path) -> Path:
    """Writes the wheel into the folder `out`, and returns its path."""
    version = read_version()
    tag = f"py3-none-{platform}"
    info = f"{PACKAGE}-{version}.dist-info"
    entries = [
        *read_modules(),
        *read_installation(prefix),
        Entry(f"{info}/licenses/LICENSE", (ROOT / "LICENSE").read_bytes()),
        Entry(f"{info}/licenses/NOTICE", notice.read_bytes()),
        Entry(f"{info}/METADATA", format_metadata().encode()),
        Entry(f"{info}/WHEEL", WHEEL.format(tag=tag).encode()),
        Entry(f"{info}/entry_points.txt", format_entry_points(prefix).encode()),
    ]

    # An interrupted run must not leave a partial file with the wheel's name.
    out.mkdir(parents=True, exist_ok=True)
    wheel = out / f"{PACKAGE}-{version}-{tag}.whl"
    unfinished = wheel.with_suffix(".unfinished")
    write_archive(unfinished, entries, f"{info}/RECORD")
    return unfinished.replace(wheel)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--prefix", type=Path, required=True, help="the folder that install.sh has filled")
    parser.add_argument("--notice", type=Path, required=True, help="the output of scripts/package/notice.py")
    parser.add_argument("--platform", required=True, help="the programs' platform, such as manylinux_2_28_x86_64")
    parser.add_argument("--out", type=Path, required=True, help="the folder for the wheel")
    parser.add_argument("--version", action="version", version=read_version(), help="print the wheel's version")
    options = parser.parse_args()

    try:
        print(pack(options.prefix, options.notice, options.platform, options.out))
    except OSError as error:
        sys.exit(f"The wheel was not written: {error}")


if __name__ == "__main__":
    main()
