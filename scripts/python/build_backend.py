"""The hooks of PEP 517, with which pip builds a wheel for this machine from a clone. They install no other software.

CARGO_TARGET_DIR names cargo's folder. PACKAGE_PROFILE and PACKAGE_BINARIES have the same meaning as for package.sh.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from pathlib import Path

from build_wheel import METADATA, PACKAGE, ROOT, pack, read_version


class UnsupportedOperation(Exception):
    """The error with which a backend declines to build a source archive."""


def run(*command: str | Path) -> bytes:
    """Runs a command in the clone, and returns its output."""
    result = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, check=False)
    if result.returncode != 0:
        sys.exit(f"The wheel was not built, because this command has failed: {' '.join(map(str, command))}")
    return result.stdout


def check_requirements() -> None:
    if not sysconfig.get_platform().startswith("linux"):
        sys.exit("zookeeper-kafka runs only on Linux: on macOS or Windows, install it in a container or in WSL.")

    # The script prints the commands that help on this system. Without the right to install, it runs none of them.
    script = "root=$PWD; . scripts/setup.sh; may_install() { false; }; has_rust || { need_rust; false; }"
    if not shutil.which("bash") or subprocess.run(["bash", "-c", script], cwd=ROOT, check=False).returncode != 0:
        sys.exit("The build needs Rust 1.85 or newer in PATH, and bash. A built wheel installs without Rust.")


def build_programs() -> Path:
    """Returns the folder of the programs."""
    if binaries := os.environ.get("PACKAGE_BINARIES"):
        return ROOT / binaries
    if not shutil.which("cc"):
        sys.exit("The build needs a C compiler, and cc is not in PATH: install gcc, or install a built wheel.")

    profile = os.environ.get("PACKAGE_PROFILE") or "release"
    target = ROOT / (os.environ.get("CARGO_TARGET_DIR") or "target")
    cargo = ["bash", "-c", '. scripts/setup.sh && run_cargo "$@"', "cargo"]
    run(*cargo, "build", "--profile", profile, "--locked", "--target-dir", target)
    return target / ("debug" if profile == "dev" else profile)


def prepare_metadata_for_build_wheel(metadata_directory: str, config_settings: object = None) -> str:
    """Serves tools that only resolve versions. They also run on machines that never install the package."""
    version = read_version()
    info = Path(metadata_directory, f"{PACKAGE}-{version}.dist-info")
    info.mkdir(parents=True, exist_ok=True)
    (info / "METADATA").write_bytes(METADATA.format(version=version).encode())
    return info.name


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: str | None = None) -> str:
    check_requirements()
    binaries = build_programs()

    with tempfile.TemporaryDirectory() as work:
        prefix = Path(work, "opt")
        run("bash", "scripts/install.sh", "--prefix", prefix, "--binaries", binaries)

        host = run("rustc", "--print", "host-tuple").decode().strip()
        notice = Path(work, "NOTICE")
        notice.write_bytes(run(sys.executable, "scripts/package/notice.py", host))

        # The programs need this machine's C library, so the tag is not one of manylinux.
        platform = sysconfig.get_platform().replace("-", "_")
        return pack(prefix, notice, platform, Path(wheel_directory)).name


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    raise UnsupportedOperation("The package has no source archive: build a wheel from a clone of the repository.")
