"""The made-up ids under which the stand-ins of Cloudflare and Azure hold their zone."""

CLOUDFLARE_ZONE = "0123456789abcdef0123456789abcdef"
AZURE_SUBSCRIPTION = "00000000-0000-0000-0000-000000000001"
AZURE_GROUP = "failover-lab"
