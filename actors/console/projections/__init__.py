"""What the service does now, followed from its streams: nothing is written, no queue is taken from.

Only while somebody looks; see `watch`.
"""
