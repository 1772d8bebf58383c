"""Keeps the fleet's CA on this machine."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from failover.authority import Authority, new_authority, pem_of, pem_of_key
from failover.cli.membership.files import write_private
from failover.file_presence import is_present
from failover.model.errors import LocalFault
from failover.secret_files import read_private_file

FILE = "ca.key"
"""It holds the key and the certificate, so that both are written at once."""
CA_LIFETIME = timedelta(days=7300)


def read_authority(folder: Path) -> Authority | None:
    """Read the CA from the folder, or return None if there is none. Raises LocalFault."""
    if not is_present(folder / FILE):
        return None
    data = read_private_file(folder / FILE, "key of the CA")
    try:
        key = serialization.load_pem_private_key(data, None)
        if isinstance(key, ec.EllipticCurvePrivateKey):
            return Authority(key, x509.load_pem_x509_certificate(data))
    except ValueError, TypeError:
        pass
    raise LocalFault(
        f"the CA's key file {folder / FILE} is damaged: restore it, or remove it and add --new-ca"
    )


def make_authority(folder: Path, fleet: str) -> Authority:
    made = new_authority(f"failover {fleet[:36]} {datetime.now(UTC):%Y%m%d%H%M%S}", CA_LIFETIME)
    write_private(folder / FILE, (pem_of_key(made.key) + pem_of([made.certificate])).decode())
    return made
