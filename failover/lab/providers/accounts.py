"""The made-up ids of the zone in the Cloudflare and Azure fakes."""

CLOUDFLARE_ZONE = "0123456789abcdef0123456789abcdef"
AZURE_SUBSCRIPTION = "00000000-0000-0000-0000-000000000001"
AZURE_GROUP = "failover-lab"
