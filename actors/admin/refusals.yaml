# What each refusal code means and what to do about it, for the commands and the console.

malformed:
  cause: The message is not a valid CloudEvent.
  remedy: Make the publisher send CloudEvents 1.0 JSON (one event or an array).
unknown-type:
  cause: The event type is unknown.
  remedy: Correct the event type, or upgrade seatwarden.
invalid:
  cause: A field is missing or has an invalid value.
  remedy: Correct the field named in each message's detail.
too-large:
  cause: The message exceeds the size limit.
  remedy: Keep events within 64 KiB, 16 nesting levels and 256 characters per string, and batches
    within 256 KiB and 256 events.
unknown-card:
  cause: The chosen card is not one of the discard turn's cards.
  remedy: Name the card exactly as in the cards field of turn.started.
stale:
  cause: The start of the turn arrived too late to be applied.
  remedy: These turn.started events arrived too late. Check the engine's clock and any publishing
    delay.
turn-id-reused:
  cause: A new turn had the id of an earlier turn.
  remedy: Keep turn ids unique across engine restarts.
hand-id-reused:
  cause: A new turn had the hand id of a hand that had ended.
  remedy: Keep hand ids unique across engine restarts.
out-of-order:
  cause: A turn was dated before the seat's latest turn or the player's departure.
  remedy: Check the engine's clock and publishing order.
no-decision-to-make:
  cause: A turn was opened for a player who has no chips to act with.
  remedy: Stop the engine from starting turns for players with no chips.
forbidden-publisher:
  cause: The event did not come through the exchange of a role that may send it.
  remedy: Publish directly to seatwarden.events.engine or seatwarden.events.gateway. If
    you do not recognize the publisher, rotate the password of its broker user.
failed:
  cause: The event could not be processed because of an internal error.
  remedy: Report this internal error with the worker log.
unknown:
  cause: Unknown error code.
  remedy: Unknown refusal code. Inspect these with `seatwarden dead-letters show`.
