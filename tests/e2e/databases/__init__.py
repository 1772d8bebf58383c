"""Databases on the rig's real nodes, with their operators' own pods, and an application that writes to them."""
