"""Plays the recipes of the guides from their own files: deploy/valkey for steps, and deploy/restic for volumes."""

from pathlib import Path

RECIPE = Path(__file__).parents[2] / "deploy/valkey"
PAGE = "docs/guides/steps.md"
RESTIC_RECIPE = RECIPE.with_name("restic")
