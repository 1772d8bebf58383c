"""The checks that a person asks for: `validate --live`, `probe`, and `dns status`, `discover`, `prepare` and `selftest`. None opens a run."""
