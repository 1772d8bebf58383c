"""Chooses the leader among the controllers, and keeps the standby controllers ready to take over."""
