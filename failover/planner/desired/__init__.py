"""Computes an application's desired state (`Intended`) and its drift (`Difference`). Plans aim at that state, and `status` reports
the drift.
"""
