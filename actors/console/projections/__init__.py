"""Read models built from the journals and the audit stream. Nothing here writes to the broker."""
