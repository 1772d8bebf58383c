"""Stores the journal, documents and leadership in SQLite or etcd, behind the Store port. Has a lightweight reader for `status`.

This package handles files and their failures. The meaning of journal entries belongs in `execution`.
"""
