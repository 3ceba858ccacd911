"""TLS with ACLs, for the brokers and librdkafka. The other clients and the doctor stay anonymous, on the plain listener."""

import pathlib
import subprocess

PORT = 9093


def issue_certificates(folder: pathlib.Path, hosts: list[str]) -> None:
    """Writes one file with a key and a certificate for the authority, one for all brokers, and one for the clients."""
    names = ",".join(f"DNS:{host}" for host in hosts)
    signed = ["-CA", "authority.pem", "-addext", "basicConstraints=CA:FALSE", "-addext", f"subjectAltName={names}"]
    request = "openssl req -x509 -days 365 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc".split()
    for name, options in [("authority", []), ("broker", signed), ("client", signed)]:
        files = ["-keyout", f"{name}.pem", "-out", f"{name}.pem"]
        subprocess.run([*request, "-subj", f"/CN={name}", *files, *options], cwd=folder, check=True)
        (folder / f"{name}.pem").chmod(0o644)


def broker_settings(folder: pathlib.Path, is_node: bool) -> list[str]:
    authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer" if is_node else "kafka.security.authorizer.AclAuthorizer"
    return [
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT",
        "security.inter.broker.protocol=SSL",
        "ssl.client.auth=required",
        "ssl.keystore.type=PEM",
        f"ssl.keystore.location={folder}/broker.pem",
        "ssl.truststore.type=PEM",
        f"ssl.truststore.location={folder}/authority.pem",
        f"authorizer.class.name={authorizer}",
        "super.users=User:CN=broker;User:ANONYMOUS",
    ]


def client_settings(folder: pathlib.Path) -> dict[str, str]:
    return {
        "security.protocol": "SSL",
        "ssl.ca.location": f"{folder}/authority.pem",
        "ssl.certificate.location": f"{folder}/client.pem",
        "ssl.key.location": f"{folder}/client.pem",
    }
