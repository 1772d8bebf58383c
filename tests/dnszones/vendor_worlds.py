"""Zones at the stand-ins of Cloudflare and Azure."""

VENDOR_WORLDS: dict[str, type] = {}
