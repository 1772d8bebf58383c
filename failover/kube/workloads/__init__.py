"""The kinds of objects that make up a workload, and their translation into the model's values."""
