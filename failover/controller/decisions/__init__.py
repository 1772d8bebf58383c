"""Turns a person's command into a run. `open_run.py` opens every run, also those of `controller/automation/`."""
