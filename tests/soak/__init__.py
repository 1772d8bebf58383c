"""A month of an ordinary team, in virtual time."""
