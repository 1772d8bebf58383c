"""Adds an application's own steps to a plan: `moves` finds which move the plan makes, and `ordering` ties the steps to it."""
