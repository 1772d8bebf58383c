"""Plays the recipe of docs/guides/steps.md, from its own files in deploy/valkey."""

from pathlib import Path

RECIPE = Path(__file__).parents[2] / "deploy/valkey"
PAGE = "docs/guides/steps.md"
