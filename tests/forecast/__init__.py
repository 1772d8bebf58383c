"""Tests of the forecast. `python -m tests.forecast 1..200` compares it with what the losses then do."""
