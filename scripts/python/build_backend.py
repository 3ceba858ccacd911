"""The hooks of PEP 517 and PEP 660, with which pip and uv build a wheel for this machine from a clone.

They install no other software.
CARGO_TARGET_DIR names cargo's folder. PACKAGE_PROFILE and PACKAGE_BINARIES have the same meaning as for package.sh.
"""

import os
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from pathlib import Path

from build_wheel import PACKAGE, ROOT, format_metadata, pack, read_version

# The Rust that the other scripts have installed need not be the user's default.
WITH_RUST = """
root=$PWD
. scripts/setup.sh
find_rust || { echo "Install Rust with: rustup toolchain install $(required_rust)" >&2; exit 1; }
"$@"
"""


class UnsupportedOperation(Exception):
    """The error with which a backend declines to build a source archive."""


def call(*command: str | Path) -> subprocess.CompletedProcess[bytes]:
    """Runs a program or a function of setup.sh in the clone, with a Rust that is new enough."""
    return subprocess.run(["bash", "-c", WITH_RUST, "bash", *command], cwd=ROOT, stdout=subprocess.PIPE, check=False)


def run(*command: str | Path) -> bytes:
    """Returns the output of a command that must succeed."""
    result = call(*command)
    if result.returncode != 0:
        sys.exit(f"The wheel was not built, because this command has failed: {' '.join(map(str, command))}")
    return result.stdout


def check_requirements() -> None:
    if not sysconfig.get_platform().startswith("linux"):
        sys.exit("zookeeper-kafka runs only on Linux: on macOS or Windows, install it in a container or in WSL.")

    if not shutil.which("bash") or call("true").returncode != 0:
        sys.exit("The build needs Rust from https://rustup.rs, and bash. A built wheel installs without Rust.")


def build_programs() -> Path:
    """Returns the folder of the programs."""
    if binaries := os.environ.get("PACKAGE_BINARIES"):
        return ROOT / binaries
    if not shutil.which("cc"):
        sys.exit("The build needs a C compiler, and cc is not in PATH: install gcc, or install a built wheel.")

    profile = os.environ.get("PACKAGE_PROFILE") or "release"
    target = ROOT / (os.environ.get("CARGO_TARGET_DIR") or "target")
    run("run_cargo", "build", "--profile", profile, "--locked", "--target-dir", target)
    return target / ("debug" if profile == "dev" else profile)


def prepare_metadata_for_build_wheel(metadata_directory: str, config_settings: object = None) -> str:
    """Serves tools that only resolve versions. They also run on machines that never install the package."""
    info = Path(metadata_directory, f"{PACKAGE}-{read_version()}.dist-info")
    info.mkdir(parents=True, exist_ok=True)
    (info / "METADATA").write_bytes(format_metadata().encode())
    return info.name


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: str | None = None) -> str:
    check_requirements()
    binaries = build_programs()

    with tempfile.TemporaryDirectory() as work:
        prefix = Path(work, "opt")
        run("env", "STAGED=yes", "bash", "scripts/install.sh", "--prefix", prefix, "--binaries", binaries)

        host = run("rustc", "--print", "host-tuple").decode().strip()
        notice = Path(work, "NOTICE")
        notice.write_bytes(run(sys.executable, "scripts/package/notice.py", host))

        # The programs need this machine's C library, so the tag is not one of manylinux.
        platform = sysconfig.get_platform().replace("-", "_")
        return pack(prefix, notice, platform, Path(wheel_directory)).name


def prepare_metadata_for_build_editable(metadata_directory: str, config_settings: object = None) -> str:
    return prepare_metadata_for_build_wheel(metadata_directory)


def build_editable(wheel_directory: str, config_settings: object = None, metadata_directory: str | None = None) -> str:
    """Builds the usual wheel, because the modules have to fit the compiled programs.

    uv asks for this in a workspace, and asks again when a file of `cache-keys` in pyproject.toml has changed.
    """
    return build_wheel(wheel_directory)


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    raise UnsupportedOperation("The package has no source archive: build a wheel from a clone of the repository.")
