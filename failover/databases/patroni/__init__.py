"""The driver for the REST API of Patroni 4.1 and later. Messages never quote a response, which may contain passwords."""
