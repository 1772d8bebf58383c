"""Creates the boto3 client for a Route 53 hosted zone, and selects its credentials and AWS partition.

A hook lets the caller check, just before each change is sent, that it may still make the change.
"""

import codecs
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import Any

from failover.dnszones.http.last_check import CONNECT_MAX_S
from failover.dnszones.route53.sts import use_regional_sts
from failover.model.errors import LocalFault
from failover.model.zones import Zone
from failover.secret_files import read_private_file

SIGNING_REGION = "us-east-1"
"""Region that signs for Route 53 everywhere but in China and GovCloud."""
BYTE_ORDER_MARKS = (codecs.BOM_UTF8, codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)


def open_client(entry: Zone, before_change: Callable[[], None]) -> Any:
    """A client that tries each request once: an unclear outcome is read back, not repeated.

    `before_change` is called right before a change is sent, after credentials were fetched and the request was signed. What
    it raises keeps the change from being sent. Raises the many errors of botocore, and LocalFault for an unreadable file.
    """
    import botocore.config

    config = botocore.config.Config(
        connect_timeout=min(entry.timeout_s, CONNECT_MAX_S),
        read_timeout=entry.timeout_s,
        retries={"total_max_attempts": 1, "mode": "standard"},
        parameter_validation=True,
    )
    session, account = open_account(entry.credentials_file, entry.profile, config)
    region = _region(session)
    use_regional_sts(session, region)
    client = account.client("route53", region_name=region, endpoint_url=entry.endpoint or None, config=config)
    event = "before-send.route-53.ChangeResourceRecordSets"
    client.meta.events.register(event, lambda **_: before_change())
    return client


def open_account(credentials_file: str, profile: str, config: Any) -> tuple[Any, Any]:
    """The sessions of botocore and of boto3 for these credentials. Raises as `open_client` does."""
    import boto3
    import botocore.config
    import botocore.session

    session = botocore.session.Session()
    if credentials_file:
        if read_private_file(Path(credentials_file), "credentials file").startswith(BYTE_ORDER_MARKS):
            raise LocalFault(
                f"the credentials file {credentials_file} begins with a byte order mark, which AWS's SDK cannot read: "
                "save it as UTF-8 without BOM"
            )
        session.set_config_variable("credentials_file", credentials_file)
        # Only a profile that is asked for by name comes before AWS_ACCESS_KEY_ID and its like.
        profile = profile or session.get_config_variable("profile") or "default"
    # For the clients that fetch credentials, which would wait for minutes. They change nothing, so they may try twice.
    twice = botocore.config.Config(retries={"total_max_attempts": 2, "mode": "standard"})
    session.set_default_client_config(config.merge(twice))
    account = boto3.Session(botocore_session=session, profile_name=profile or None)
    # This comes after the profile: getting the loader freezes the session's configuration.
    session.get_component("data_loader").file_loader = _api_descriptions()
    return session, account


@cache
def _api_descriptions() -> Any:
    """Reads botocore's JSON files once for all hosted zones. They are megabytes, and hold no credentials or settings."""
    from botocore.loaders import JSONFileLoader

    files = JSONFileLoader()
    files.load_file = cache(files.load_file)
    return files


def _region(session: Any) -> str:
    """Returns `SIGNING_REGION`, or the configured region if that is in a partition with its own endpoints and keys, such as China."""
    from botocore.exceptions import UnknownRegionError

    region = session.get_config_variable("region")
    try:
        return str(region) if region and session.get_partition_for_region(region) != "aws" else SIGNING_REGION
    except UnknownRegionError:
        return SIGNING_REGION
