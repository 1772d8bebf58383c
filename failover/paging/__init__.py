"""From conditions to messages: which matters people are told of, the outbox, and the request for each kind of receiver.

Pure: time comes in as an argument. `controller/notifications/` stores the outbox, and `notifiers/` sends.
"""
