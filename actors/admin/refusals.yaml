# What each refusal code means and what to do about it, for the commands and the console.

malformed:
  cause: The message is not a valid CloudEvent.
  remedy: Make the publisher send CloudEvents 1.0 JSON (one event or an array), then drop these.
unknown-type:
  cause: The event type is unknown.
  remedy: Correct the event type and drop these, or upgrade seatwarden and redrive them.
invalid:
  cause: A field is missing or has an invalid value.
  remedy: Correct the field named in each message's detail, then drop these.
too-large:
  cause: The message exceeds the size limit.
  remedy: Keep events within 64 KiB, 16 nesting levels and 256 characters per string, and batches
    within 256 KiB and 256 events. Then drop these.
unknown-card:
  cause: The chosen card is not part of an open discard.
  remedy: The chosen card matched no open discard turn. Redrive only while that turn is open.
stale:
  cause: The start of the turn arrived too late to be applied.
  remedy: These turn.started events arrived too late. Check the engine's clock and any publishing
    delay, then drop them.
turn-id-reused:
  cause: A new turn had the id of an earlier turn.
  remedy: Keep turn ids unique across engine restarts, then drop these.
hand-id-reused:
  cause: A new turn had the hand id of a hand that had ended.
  remedy: Keep hand ids unique across engine restarts, then drop these.
out-of-order:
  cause: A turn was dated before the seat's latest turn or the player's departure.
  remedy: Check the engine's clock and publishing order, then drop these.
no-decision-to-make:
  cause: A turn was opened for a player who has no chips to act with.
  remedy: Stop the engine from starting turns for players with no chips, then drop these.
forbidden-publisher:
  cause: The publisher lacks the permission, or does not own the target.
  remedy: Check the broker user in each message's detail. If it should be allowed, correct its
    source or SEATWARDEN_PUBLISHERS, or claim the table, and redrive. Otherwise drop these.
failed:
  cause: The event could not be processed because of an internal error.
  remedy: Report this internal error with the worker log. Redrive these once it is fixed.
unknown:
  cause: Unknown error code.
  remedy: Unknown refusal code. Inspect these with `seatwarden dead-letters show`.
