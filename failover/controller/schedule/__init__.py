"""Runs scheduled jobs and time windows."""
