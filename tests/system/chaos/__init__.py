"""Real workers and brokers fail during open turns; no decision may be lost or changed."""
