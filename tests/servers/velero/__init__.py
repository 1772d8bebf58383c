"""Velero and its AWS plugin, built from their Go modules for the tests on real nodes."""
