"""Plans the move of a database's writer (its primary) to another cluster, and makes its applications use the new writer."""
