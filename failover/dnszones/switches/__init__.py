"""Adapters for global load balancers and routing controls, called "switches" here. Their "members" (pools, endpoints or controls)
are on or off, or have a traffic dial.

`port.py` defines the vendor interface, and `zone.py` wraps it as a DNSZone. Vendors' SDKs are imported at the first use.
"""
