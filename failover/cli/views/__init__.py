"""The output of each command. A view renders the values that it is given: it reads no store and asks no controller."""
