"""The seat actor, and the shard that routes inputs to actors and fires their deadlines."""
