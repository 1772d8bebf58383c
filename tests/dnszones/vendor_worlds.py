"""Zones at the stand-ins of Cloudflare and Azure."""

from pathlib import Path
from typing import Any

from failover.lab.providers.accounts import AZURE_GROUP, AZURE_SUBSCRIPTION, CLOUDFLARE_ZONE
from failover.lab.providers.azure import AzureFake
from failover.lab.providers.cloudflare import CloudflareFake
from failover.model.zones import Zone, ZoneServer

from .worlds import APEX, ZONE, ProviderWorld


class VendorWorld(ProviderWorld):
    fake: Any
    stand_in: type
    fields: dict[str, str]

    def __init__(self, directory: Path) -> None:
        super().__init__(self.stand_in(APEX, rate=2000.0, burst=2000.0))
        self.credentials = directory / "credentials"

    def _entry(self, servers: tuple[ZoneServer, ...]) -> Zone:
        return Zone(
            name=ZONE,
            apex=APEX,
            authoritative=servers,
            credentials_file=str(self.fake.write_credentials(self.credentials)),
            endpoint=self.fake.endpoint,
            requests_per_s=1000.0,
            timeout_s=5.0,
            **self.fields,
        )


class CloudflareWorld(VendorWorld):
    stand_in = CloudflareFake
    fields = {"provider": "cloudflare", "hosted_zone": CLOUDFLARE_ZONE, "fence": "best-effort"}  # noqa: RUF012


class AzureWorld(VendorWorld):
    stand_in = AzureFake
    fields = {"provider": "azure", "subscription": AZURE_SUBSCRIPTION, "resource_group": AZURE_GROUP}  # noqa: RUF012


VENDOR_WORLDS = {"cloudflare": CloudflareWorld, "azure": AzureWorld}
