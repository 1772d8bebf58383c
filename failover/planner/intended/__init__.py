"""Computes an application's desired ("intended") state and its drift ("differences"). Plans aim at that state, and `status`
reports the drift.
"""
