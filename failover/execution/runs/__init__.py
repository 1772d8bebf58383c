"""Pure functions that rebuild runs from the journal, decide a run's next action, and report on runs."""
