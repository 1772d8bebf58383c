"""Turns conditions into notifications: chooses the alerts, tracks their delivery in the outbox, and builds each receiver's
request.

The code is pure, with time as an argument. `controller/notifications/` stores the outbox, and `notifiers/` sends.
"""
