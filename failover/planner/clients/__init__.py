"""Estimates how well an application's clients are served, and whether a proposed change makes that worse.

The planner and the safety rules (guards) share these calculations. This package builds no plan steps.
"""
