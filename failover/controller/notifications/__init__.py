"""Notifies people of conditions: keeps an outbox of alerts in the store, and delivers them without blocking the controller's loop."""
