"""Fetches and builds the programs of a run, once for all runs. It shares the class paths with the process tests."""

import contextlib
import fcntl
import hashlib
import os
import pathlib
import shutil
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
TARGET = (ROOT / os.environ.get("CARGO_TARGET_DIR", "target")).resolve()
WORK = TARGET / "endurance"
PEERS = HERE.parent / "peers"
PYTHON_PACKAGES = ["confluent_kafka==2.17.0", "kazoo==2.11.0"]
# The needed commands, with their packages in Debian.
COMMANDS = {"cc": "gcc", "ip": "iproute2", "javac": "default-jdk-headless", "mvn": "maven", "nsenter": "util-linux"}
BRIEF_JVM = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"]
MAVEN_ATTEMPTS = 3


def isolate():
    """Returns the words that run a command as the first process of new namespaces."""
    as_root = [] if os.geteuid() == 0 else ["--map-root-user"]
    return ["unshare", *as_root, "--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"]


def find_obstacle():
    """Returns the reason why this host cannot run the test, if there is one."""
    for command, package in COMMANDS.items():
        if not shutil.which(command):
            return f"no {command} here (apt-get install {package})"
    probe = subprocess.run([*isolate(), "ip", "tuntap", "add", "mode", "tun"], capture_output=True, text=True)
    return f"no namespaces with a TUN device here; run it as root ({probe.stderr.strip()})" if probe.returncode else None


@contextlib.contextmanager
def locked(folder):
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def build_once(name, inputs, make_commands):
    """Returns a folder with the results of some commands. Other inputs get another folder, so no running test is disturbed."""
    folder = WORK / "programs" / f"{name}-{hashlib.sha256(inputs.encode()).hexdigest()[:12]}"
    with locked(folder):
        if not (folder / "ready").exists():
            for command in make_commands(folder):
                subprocess.run(command, check=True)
            (folder / "ready").touch()
    return folder


def fetch_class_path(peer):
    """Keeps the same files and lock as harness/src/peers/maven.rs."""
    folder, pom = TARGET / "peers" / peer, PEERS / peer / "pom.xml"
    kept, resolved = folder / "pom.xml", folder / "class-path"
    with locked(folder):
        is_current = kept.exists() and resolved.exists() and kept.read_bytes() == pom.read_bytes()
        if not is_current or not all(map(os.path.exists, resolved.read_text().split(":"))):
            maven = ["mvn", "-q", "-B", "-f", pom, "dependency:build-classpath", f"-Dmdep.outputFile={resolved}"]
            environment = os.environ | {"MAVEN_OPTS": " ".join([*BRIEF_JVM, os.environ.get("MAVEN_OPTS", "")])}
            if all(subprocess.run(maven, env=environment).returncode for _ in range(MAVEN_ATTEMPTS)):
                sys.exit(f"Maven cannot fetch {peer}.")
            shutil.copyfile(pom, kept)
        return resolved.read_text()


def java_command(class_path, heap_mb, log_level, main):
    options = [*BRIEF_JVM, "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote", f"-Xmx{heap_mb}m"]
    options += ["-Djava.net.preferIPv4Stack=true", f"-Dpeer.log={log_level}"]
    return ["java", *options, "-cp", f"{PEERS / 'conf'}:{class_path}", main]


def install_python():
    def make_commands(folder):
        pip = [folder / "bin/python3", "-m", "pip", "--disable-pip-version-check", "-q", "install"]
        return [[sys.executable, "-m", "venv", folder], [*pip, "--only-binary", "confluent_kafka", *PYTHON_PACKAGES]]

    return str(build_once("python", f"{sys.version} {PYTHON_PACKAGES}", make_commands) / "bin/python3")


def build_library(name):
    source = HERE / f"{name}.c"
    compiler = ["cc", "-O2", "-Wall", "-shared", "-fPIC", source, "-ldl", "-o"]
    return str(build_once(name, source.read_text(), lambda folder: [[*compiler, folder / f"{name}.so"]]) / f"{name}.so")


def build_java_clients():
    sources, class_path = sorted(HERE.glob("clients/*.java")), fetch_class_path("kafka-clients-3.9.2")
    compiler = ["javac", *(f"-J{option}" for option in BRIEF_JVM), "-proc:none", "-cp", class_path, *sources, "-d"]
    inputs = class_path + "".join(source.read_text() for source in sources)
    classes = build_once("java", inputs, lambda folder: [[*compiler, folder]])
    return java_command(f"{classes}:{class_path}", 128, "WARN", "JavaClients")


def build_go_clients() -> str:
    """The build is quicker without optimization."""
    source = HERE / "clients/go"
    go = ["bash", "-c", 'root=$0 && . "$root/scripts/setup.sh" && need_go && CGO_ENABLED=0 go "$@"', ROOT]
    compiler = [*go, "build", "-C", source, "-buildvcs=false", "-gcflags=github.com/...=-N -l", "-o"]
    inputs = "".join(path.read_text() for path in sorted(source.iterdir()))
    return str(build_once("go", inputs, lambda folder: [[*compiler, folder / "clients"]]) / "clients")


def find_apaches_broker(version: str) -> list[str]:
    return java_command(fetch_class_path(f"kafka-{version}"), 256, "INFO", "kafka.Kafka")


def find_servers(side, prefix=None):
    """Returns the command of each service. A command takes the path of a configuration file. `prefix` has another version of ours."""
    if side == "apache":
        quorum_peer = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
        return {
            "zookeeper": java_command(fetch_class_path("zookeeper-3.9.5"), 256, "INFO", quorum_peer),
            "broker": find_apaches_broker("3.9.2"),
        }
    if prefix := prefix or os.environ.get("TEST_PREFIX"):
        paths = [f"{prefix}/zookeeper/lib/zk-server", f"{prefix}/kafka/libs/broker"]
    else:
        if not os.environ.get("TEST_BIN_DIR"):
            subprocess.run(["cargo", "build", "--quiet", "--bins"], cwd=ROOT, check=True)
        folder = os.environ.get("TEST_BIN_DIR") or TARGET / "debug"
        paths = [f"{folder}/zk-server", f"{folder}/broker"]
    for path in paths:
        if not os.access(path, os.X_OK):
            sys.exit(f"There is no program {path}. Check TEST_PREFIX, TEST_FORMER_PREFIX and TEST_BIN_DIR.")
    return {service: [os.path.abspath(path)] for service, path in zip(["zookeeper", "broker"], paths)}


def find_scripts(servers):
    """Returns the folders of the shipped scripts that run the tools next to our servers."""
    folders = [pathlib.Path(command[0]).parent for command in servers.values()]
    if os.environ.get("TEST_PREFIX"):
        return [str(folder.parent / "bin") for folder in folders]
    scripts = sorted([*ROOT.glob("scripts/kafka-*.sh"), *ROOT.glob("scripts/zk*.sh")])

    def make_commands(home):
        return [["install", "-D", "-t", home / "bin", *scripts], ["ln", "-sfn", folders[0], home / "libs"]]

    return [str(build_once("scripts", f"{folders[0]} {[script.read_text() for script in scripts]}", make_commands) / "bin")]
