"""Implements `together`: a cluster runs a replica of every workload of an application, or none of them."""
