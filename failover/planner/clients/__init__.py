"""How well clients are served, and whether a change makes that worse. The guards use the same rules. No steps are built here."""
