# Alerts for seatwarden's workers.  What to do about each stands in deploy/README.md, under its name.
# They take the scrape job to be called `seatwarden`; tests/system/deployment plays them with promtool.
groups:
  - name: seatwarden
    rules:
      - alert: NobodyWorks
        expr: sum(seatwarden_shards{state="live"}) == 0 or absent(seatwarden_shards)
        for: 30s
        labels: {severity: page}
        annotations:
          summary: No worker has a shard at work. Nobody who is lost on his turn is decided for.
          runbook: deploy/README.md#nobodyworks

      - alert: ShardsUnserved
        expr: max(sum by (instance) (seatwarden_shards)) > sum(seatwarden_shards{state="live"})
        for: 1m
        labels: {severity: page}
        annotations:
          summary: Some shards are at work nowhere. Nobody at their tables is decided for.
          runbook: deploy/README.md#shardsunserved

      - alert: WorkerNotReady
        expr: seatwarden_ready == 0 or up{job="seatwarden"} == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is not ready, or does not answer."
          runbook: deploy/README.md#workernotready

      - alert: DecisionsUnheard
        expr: increase(seatwarden_unrouted_decisions_total[5m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has made decisions that no queue took."
          runbook: deploy/README.md#decisionsunheard

      - alert: DecisionsLate
        expr: >-
          histogram_quantile(0.99, sum by (le)
          (rate(seatwarden_decision_lateness_seconds_bucket{until="confirmed"}[5m]))) > 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: One decision in a hundred is confirmed more than a second after it was due.
          runbook: deploy/README.md#decisionslate

      - alert: BrokerTakesNothing
        expr: seatwarden_blocked == 1
        for: 30s
        labels: {severity: page}
        annotations:
          summary: The broker takes no messages, it is short of memory or disk.
          runbook: deploy/README.md#brokertakesnothing

      - alert: Backlog
        expr: max by (shard) (seatwarden_backlog_messages) > 5000
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} messages wait for shard {{ $labels.shard }}."
          runbook: deploy/README.md#backlog

      - alert: FaultOfOurs
        expr: increase(seatwarden_internal_errors_total[10m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has stumbled over an error of its own."
          runbook: deploy/README.md#faultofours

      - alert: MessagesGivenUp
        expr: increase(seatwarden_dropped_messages_total[10m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has given messages up, a full queue does not take them."
          runbook: deploy/README.md#messagesgivenup

      - alert: ShardsChangeHands
        expr: sum(increase(seatwarden_leases_lost_total{reason!="connection"}[15m])) > 3
        labels: {severity: ticket}
        annotations:
          summary: Workers have lost shards {{ $value }} times in a quarter of an hour.
          runbook: deploy/README.md#shardschangehands

      - alert: Interrupted
        expr: sum(increase(seatwarden_outages_total[10m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: An interruption has moved deadlines; players have got more time.
          runbook: deploy/README.md#interrupted

      - alert: EventsRefused
        expr: sum by (code) (rate(seatwarden_rejected_events_total[10m])) > 0.1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Messages are refused again and again, as {{ $labels.code }}."
          runbook: deploy/README.md#eventsrefused

      - alert: ForeignTicks
        expr: increase(seatwarden_unreadable_ticks_total[10m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: Somebody else writes to the queues of the shards.
          runbook: deploy/README.md#foreignticks

      - alert: ClocksApart
        expr: >-
          increase(seatwarden_rejected_broker_timestamps_total[10m]) > 0
          or increase(seatwarden_future_dated_events_total[10m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "A clock is ahead: the broker's of that of {{ $labels.instance }}, or a sender's."
          runbook: deploy/README.md#clocksapart

      - alert: LoopLate
        expr: >-
          histogram_quantile(0.99, sum by (instance, le)
          (rate(seatwarden_event_loop_lag_seconds_bucket[5m]))) > 0.2
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} wakes late: it has too little processor for its work."
          runbook: deploy/README.md#looplate

  # Of the broker's plugin rabbitmq_prometheus; see prometheus.yaml for how they come here.
  - name: seatwarden-broker
    rules:
      - alert: NobodyListens
        expr: rabbitmq_detailed_queue_consumers{queue=~"engine[.].+"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Nobody reads {{ $labels.queue }}: decisions are made, and not played."
          runbook: deploy/README.md#nobodylistens

      - alert: DiskFilling
        expr: rabbitmq_disk_space_available_bytes < 3 * rabbitmq_disk_space_available_limit_bytes
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk left."
          runbook: deploy/README.md#diskfilling
