"""Steered names, whatever their provider: finds the members among routing records, and says how each record is switched."""
