"""Provider-independent logic for DNS names with `steer`: matches routing records to clusters, and works out how to disable and
restore each record.
"""
