#!/usr/bin/env python3
"""Prints the NOTICE of a release: the licences of all code that is linked into the programs, on any machine.

    notice.py TARGET...

Texts that differ only in their copyright lines and their layout are printed once, after the lines of all their users.
"""

import json
import re
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
SHIPPED_CRATES = ["zk-server", "broker", "kafka-tools", "deploy-planner"]

RUST = "The Rust Project Developers"
GIMLI = "Nick Fitzgerald, Philip Craig"
# Code that the compiler and the linker add, which cargo does not list: name, licences, copyright holders.
TOOLCHAIN = [
    ("Rust standard library", "MIT", [RUST, "2014 Alex Crichton", "2019 The Crossbeam Project Developers"]),
    ("Rust standard library: Unicode tables", "Unicode-3.0", []),
    ("Rust standard library: compiler_builtins", "MIT AND Apache-2.0 WITH LLVM-exception", [RUST, "The LLVM Project"]),
    ("Rust standard library: addr2line", "MIT", [f"2016-2021 {GIMLI}, Jon Gjengset, Noah Bergbauer"]),
    ("Rust standard library: adler2", "MIT", ["2020-2024 Jonas Schievink, oyvindln"]),
    ("Rust standard library: cfg-if, rustc-demangle", "MIT", ["2014-2020 Alex Crichton", RUST]),
    ("Rust standard library: gimli, object", "MIT", [f"2016-2021 {GIMLI}"]),
    ("Rust standard library: hashbrown", "MIT", ["2016 Amanieu d'Antras"]),
    ("Rust standard library: libc", "MIT", [RUST]),
    ("Rust standard library: memchr", "MIT", ["2015 Andrew Gallant"]),
    ("Rust standard library: miniz_oxide", "MIT", [
        "2013-2014 RAD Game Tools and Valve Software",
        "2010-2014 Rich Geldreich and Tenacious Software LLC",
        "2017 Frommi",
        "2017-2024 oyvindln",
    ]),
    ("LLVM libunwind", "Apache-2.0 WITH LLVM-exception", ["The LLVM Project"]),
    ("Zig compiler runtime", "MIT", ["Zig contributors"]),
]

LICENSE_FILE = re.compile(r"(licen[cs]e|unlicense|copying|copyright|notice)(?!.*\.rs$)", re.I)
# The C library of zstd offers the GPL as an alternative to the BSD licence.
DECLINED_FILES = {("zstd-sys", "zstd/COPYING")}
SOURCE_SUFFIXES = {".rs", ".c", ".h", ".S", ".pl"}
COPYRIGHT = re.compile(r"^[ \t/*#;@]*(Copyright:? +(?:\([cC]\)|©|\d|[A-Z]).*?)[ \t*/]*$", re.M)
# The terms of the Apache License, and the appendix in which some authors enter their name.
APACHE = re.compile(
    r"Apache License\s+Version 2\.0, January 2004.*?END OF TERMS AND CONDITIONS"
    r"(?P<appendix>\s+(?:APPENDIX|Copyright).*?limitations under the License\.)?",
    re.S,
)
# Copyright lines further down belong to one part of a text, and stay there.
HEAD_LINES = 8


def cargo(*arguments):
    result = subprocess.run(["cargo", *arguments, "--locked", "--quiet"], cwd=ROOT, stdout=subprocess.PIPE, check=False)
    if result.returncode != 0:
        sys.exit(f"notice.py: cargo {arguments[0]} failed")
    return result.stdout.decode()


def linked_crates(targets):
    """Returns the metadata of the dependencies that are linked. Macros and build scripts are not."""
    tree = cargo(
        "tree", "--edges=normal,no-proc-macro", "--prefix=none",
        *(f"--package={name}" for name in SHIPPED_CRATES), *(f"--target={target}" for target in targets),
    )
    linked = {tuple(line.split()[:2]) for line in tree.splitlines()}
    metadata = cargo("metadata", "--format-version=1", *(f"--filter-platform={target}" for target in targets))
    crates = json.loads(metadata)["packages"]
    return [crate for crate in crates if crate["source"] and (crate["name"], "v" + crate["version"]) in linked]


def read(path):
    return path.read_text(encoding="utf-8", errors="replace")


def standard_texts(name, expression):
    """Returns the texts that an SPDX expression names."""
    identifiers = [word for word in re.findall(r"[\w.-]+", expression) if word not in ("AND", "OR", "WITH")]
    files = [ROOT / "LICENSE" if word == "Apache-2.0" else HERE / "licenses" / word for word in identifiers]
    if not files or not all(file.exists() for file in files):
        sys.exit(f"notice.py: {name} has no licence file: add the text of '{expression}' to {HERE / 'licenses'}")
    return [read(file) for file in files]


def split_text(text):
    """Yields each licence in a file, with its copyright lines apart."""
    if apache := APACHE.search(text):
        yield read(ROOT / "LICENSE"), COPYRIGHT.findall(apache["appendix"] or "")
        text = text[:apache.start()] + text[apache.end():]
    lines = text.strip("\n").splitlines()
    head, rest = "\n".join(lines[:HEAD_LINES]), "\n".join(lines[HEAD_LINES:])
    body = re.sub(r"\n{3,}", "\n\n", COPYRIGHT.sub("", head) + "\n" + rest)
    if body.strip():
        yield body, COPYRIGHT.findall(head)


class Notice:
    def __init__(self):
        self.expressions = {}
        # The words of a text -> the text, and the copyright lines of each of its users.
        self.texts = {}

    def add(self, name, expression, texts, copyrights):
        """Adds a component. `copyrights` are printed with its first text."""
        self.expressions[name] = expression
        for body, lines in (part for text in texts for part in split_text(text)):
            words = " ".join(re.findall(r"\w+", body.lower()))
            words = re.sub(r"^(the )?mit license (mit )?", "", words)
            _, users = self.texts.setdefault(words, (body, {}))
            users.setdefault(name, set()).update(lines, copyrights)
            copyrights = []

    def add_crate(self, crate):
        name, expression = f"{crate['name']} {crate['version']}", crate["license"] or ""
        folder = Path(crate["manifest_path"]).parent
        files = sorted(path for path in folder.rglob("*") if path.is_file())
        texts = [
            read(file) for file in files
            if LICENSE_FILE.match(file.name) and (crate["name"], str(file.relative_to(folder))) not in DECLINED_FILES
        ]
        copyrights = []
        # C code names its holders in each file.
        if crate["links"] or not texts:
            sources = (file for file in files if file.suffix in SOURCE_SUFFIXES)
            copyrights = [line for file in sources for line in COPYRIGHT.findall(read(file)[:2000])]
        if not texts:
            texts = standard_texts(name, expression)
            copyrights += [f"Copyright (c) {author}" for author in crate["authors"]]
        self.add(name, expression, texts, copyrights)

    def lines(self):
        yield "zookeeper-kafka is licensed under the Apache License 2.0."
        yield "Its programs contain the code below. The licence texts follow the list.\n"
        for name, expression in self.expressions.items():
            yield f"  {name}: {expression}"
        for body, users in self.texts.values():
            yield "\n" + "#" * 79
            for name, copyrights in users.items():
                yield name
                yield from (f"    {line}" for line in sorted(copyrights))
            yield "-" * 79
            yield body.strip("\n")


def main():
    notice = Notice()
    for name, expression, holders in TOOLCHAIN:
        notice.add(name, expression, standard_texts(name, expression), [f"Copyright (c) {holder}" for holder in holders])
    for crate in linked_crates(sys.argv[1:]):
        notice.add_crate(crate)
    sys.stdout.buffer.write("".join(f"{line}\n" for line in notice.lines()).encode())


if __name__ == "__main__":
    main()
