"""Users that can log in with SCRAM from the first start."""

import hashlib
import os
from base64 import b64encode
from collections.abc import Iterator, Mapping

from ._settings import Settings

_HASHES = {"SCRAM-SHA-256": "sha256", "SCRAM-SHA-512": "sha512"}
_ITERATIONS = 4096
_MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule required;"

DEFAULTS: Settings = {
    "listener.security.protocol.map": "CLIENT:SASL_PLAINTEXT",
    "sasl.enabled.mechanisms": ",".join(_HASHES),
    **{f"listener.name.client.{mechanism.lower()}.sasl.jaas.config": _MODULE for mechanism in _HASHES},
}


def make_format_options(users: Mapping[str, str]) -> Iterator[str]:
    """Yields options of the format. They have salted passwords, because a comma would end a plain one."""
    for name, password in users.items():
        for mechanism, hash_name in _HASHES.items():
            salt = os.urandom(24)
            salted = hashlib.pbkdf2_hmac(hash_name, password.encode(), salt, _ITERATIONS)
            secret = f'salt="{b64encode(salt).decode()}",saltedpassword="{b64encode(salted).decode()}"'
            yield f'--add-scram={mechanism}=[name="{name}",iterations={_ITERATIONS},{secret}]'
