# Which disconnect decides on all-in protection. This policy denies it to a player who was kicked.
policy: partypoker-classic
x-values:
  - &spare [-60, gateway.heartbeat, {source: /spare, ttl_seconds: 600}]  # Another gateway is serving, so there is no hold.
  - &bet {to_call: 100, contributed: 50, pots: [450]}
  - &start [0, turn.started, *bet]
  - &away {<<: *bet, connected: false}
  - &kicked {reason: kicked}
scenarios:
  - name: a kick that is dated exactly at the end of the turn denies protection
    events: [*start, [20, player.disconnected, *kicked]]
    decisions: [[20, fold, {rule: no-grace}]]
  - name: so does a kick from a session that opened exactly then
    events: [*start, [20, player.connected], [20, player.disconnected, *kicked]]
    decisions: [[20, fold, {rule: no-grace}]]
  - name: a new session in the buffer does not undo a kick
    events:
      - *start
      - [19, player.disconnected, {<<: *kicked, arrives: 21}]
      - [22, player.connected, {session_id: s2}]
    decisions: [[23, fold]]
  - name: a kick does not count if the player had another session
    events:
      - [-10, player.disconnected, *kicked]
      - [-5, player.connected, {session_id: s2}]
      - *start
      - [21, player.connected, {session_id: s3}]
    decisions: [[23, protect]]
  - name: a kick does not count while the gateway is silent, because the player may be back
    events: [[-60, player.disconnected, *kicked], [-30, gateway.heartbeat, {ttl_seconds: 2.5}], *start]
    decisions: [[23, protect]]
  - name: a gateway that recovers in the buffer does not take protection away
    events:
      - *spare
      - [-60, player.connected]
      - [-30, gateway.heartbeat, {ttl_seconds: 2.5}]
      - *start
      - [21, gateway.heartbeat, {ttl_seconds: 60}]
    decisions: [[23, protect]]
  - name: a later disconnect does not take back the one that a new session revealed
    events:
      - *start
      - [21, player.connected]
      - [22, player.disconnected]
    decisions: [[23, protect]]
  - name: uses that the engine granted beyond the policy's leave none
    events:
      - [0, turn.started, {<<: *away, protection_left: 2}]
      - [50, turn.started, {<<: *away, hand_id: h2, protection_left: 1}]
      - [100, turn.started, {<<: *away, hand_id: h3}]
    decisions: [[20, protect], [70, protect], [120, fold]]
  - name: a kick after the end of the turn does not count
    events:
      - [-10, player.connected]
      - *start
      - [21, player.connected, {session_id: s2}]
      - [22, player.disconnected, *kicked]
    decisions: [[23, protect]]
  - name: another player's session does not undo a kick
    events: [[-10, player.connected, {player_id: p2}], *start, [5, player.disconnected, *kicked]]
    decisions: [[20, fold]]
