"""Names whose routing records are their owner's, at the stand-ins and at ministack."""
