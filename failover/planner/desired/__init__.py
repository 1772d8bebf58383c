"""Computes an application's desired state (`DesiredState`) and the deviations from it, called drift (`DriftItem`).

Plans aim at that state, and `status` reports the drift.
"""
