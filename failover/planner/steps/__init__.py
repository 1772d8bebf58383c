"""Builds the steps of a plan, splits large steps, and extends the plan of a run in progress when an outage spreads."""
