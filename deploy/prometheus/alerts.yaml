# Each alert has a runbook in deploy/docs/runbooks.md. The workers' scrape job must be named `seatwarden`.
# The rules work at any scrape interval up to Prometheus's default of 1m, at which a rate needs a
# range of over 2m.
groups:
  - name: seatwarden
    rules:
      - alert: NoLiveShards
        expr: sum(seatwarden_shards{state="live"}) == 0 or absent(seatwarden_shards)
        for: 30s
        labels: {severity: page}
        annotations:
          summary: No worker is processing any shard, so no decisions are being made.
          runbook: deploy/docs/runbooks.md#noliveshards

      # Workers are scraped at different times, so during a rolling restart their latest samples
      # can keep missing the shards that have moved.
      - alert: ShardsUnowned
        expr: >-
          max(sum by (instance) (seatwarden_shards))
          > sum(max_over_time(seatwarden_shards{state="live"}[2m]))
        for: 30s
        labels: {severity: page}
        annotations:
          summary: Some shards have no active worker, so their tables get no decisions.
          runbook: deploy/docs/runbooks.md#shardsunowned

      # The ratio passes a half 30s after the stalls begin, and drops below it 30s after they end.
      - alert: ShardClockStopped
        expr: max by (shard) (seatwarden_clock_stopped_ratio) > 0.5
        for: 90s
        labels: {severity: page}
        annotations:
          summary: "The clock of shard {{ $labels.shard }} has mostly been stopped for two minutes, so its tables wait."
          runbook: deploy/docs/runbooks.md#shardclockstopped

      - alert: WorkerNotReady
        expr: seatwarden_ready == 0 or up{job="seatwarden"} == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is not ready or is unreachable."
          runbook: deploy/docs/runbooks.md#workernotready

      - alert: PolicyReloadFailed
        expr: seatwarden_policy_reload_failed == 1
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} could not reload its policies, and would not start again."
          runbook: deploy/docs/runbooks.md#policyreloadfailed

      - alert: DecisionsUnroutable
        expr: increase(seatwarden_unroutable_decisions_total[5m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has made decisions that matched no queue."
          runbook: deploy/docs/runbooks.md#decisionsunroutable

      - alert: DecisionsUnapplied
        expr: sum(increase(seatwarden_unapplied_decisions_total[10m])) > 0
        labels: {severity: page}
        annotations:
          summary: An engine has not applied decisions in the last 10 minutes.
          runbook: deploy/docs/runbooks.md#decisionsunapplied

      - alert: DecisionsLate
        expr: >-
          histogram_quantile(0.99, sum by (le)
          (rate(seatwarden_decision_lateness_seconds_bucket{until="confirmed"}[5m]))) > 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: The 99th percentile of decision latency is above one second.
          runbook: deploy/docs/runbooks.md#decisionslate

      - alert: BrokerBlocked
        expr: seatwarden_blocked == 1
        for: 30s
        labels: {severity: page}
        annotations:
          summary: The broker is blocking publishers because of a memory or disk alarm.
          runbook: deploy/docs/runbooks.md#brokerblocked

      - alert: BacklogHigh
        expr: max by (shard) (seatwarden_backlog_messages) > 5000
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} messages are waiting for shard {{ $labels.shard }}."
          runbook: deploy/docs/runbooks.md#backloghigh

      # Compose and Kubernetes limit a worker to 512 MiB. Change this threshold with that limit.
      - alert: WorkerMemoryHigh
        expr: process_resident_memory_bytes{job="seatwarden"} > 320 * 1024 * 1024
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanize1024 }}B of memory, and may be killed at 512 MiB."
          runbook: deploy/docs/runbooks.md#workermemoryhigh

      - alert: InternalErrors
        expr: increase(seatwarden_internal_errors_total[10m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has logged an internal error."
          runbook: deploy/docs/runbooks.md#internalerrors

      - alert: GatewayWithoutHeartbeats
        expr: sum by (gateway) (seatwarden_sessions_without_heartbeats) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.gateway }} reports sessions but no heartbeats, so its players can lose their grace periods."
          runbook: deploy/docs/runbooks.md#gatewaywithoutheartbeats

      - alert: NoGatewayServing
        expr: sum(seatwarden_turns_on_hold) > 0
        for: 20s
        labels: {severity: page}
        annotations:
          summary: No player can reach the room, and {{ $value }} turns are waiting.
          runbook: deploy/docs/runbooks.md#nogatewayserving

      - alert: HeartbeatsUnreadable
        expr: seatwarden_heartbeats_unreadable == 1 and seatwarden_connected == 1 and seatwarden_blocked == 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} cannot read the gateways' heartbeats, so every turn on its shards is impaired."
          runbook: deploy/docs/runbooks.md#heartbeatsunreadable

      - alert: OutputsStalled
        expr: sum by (recipient) (seatwarden_stalled_messages) > 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "A queue that receives the messages for {{ $labels.recipient }} has no leader or is full."
          runbook: deploy/docs/runbooks.md#outputsstalled

      - alert: MessagesDropped
        expr: increase(seatwarden_dropped_messages_total[10m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} dropped undeliverable outputs or invalid heartbeats."
          runbook: deploy/docs/runbooks.md#messagesdropped

      # The loss can be found at start-up, before the first scrape, which increase() would miss.
      - alert: ShardDataLost
        expr: >-
          increase(seatwarden_shard_gaps_total[10m]) > 0
          or (seatwarden_shard_gaps_total > 0 and ignoring (reason) time() - process_start_time_seconds < 600)
        labels: {severity: page}
        annotations:
          summary: "The broker has lost part of a shard: {{ $labels.reason }}."
          runbook: deploy/docs/runbooks.md#sharddatalost

      # The threshold is 60 more than twice the average for 3 minutes of the previous half hour.
      # That average is too low when traffic returns after a pause or a tournament starts, so it is
      # scaled up by as much as the rate of turns has grown.
      - alert: DisconnectRateHigh
        expr: >-
          sum(increase(seatwarden_disconnects_total[3m]))
          > 60 + 2 * sum(increase(seatwarden_disconnects_total[30m] offset 3m)) / 10
          * clamp_min(sum(rate(seatwarden_events_total{type="turn.started"}[3m]))
          / sum(rate(seatwarden_events_total{type="turn.started"}[30m] offset 3m)), 1)
        labels: {severity: page}
        annotations:
          summary: Far more players than usual have disconnected in the last 3 minutes.
          runbook: deploy/docs/runbooks.md#disconnectratehigh

      # Engines report their fallbacks only after a failure, whose own page may have resolved by
      # then. A worker that starts after an outage counts them before its first scrape.
      - alert: TurnsFellBack
        expr: >-
          sum(increase(seatwarden_fallback_turns_total[10m]) > 0
          or (seatwarden_fallback_turns_total > 0 and time() - process_start_time_seconds < 600))
          unless on () max_over_time(ALERTS{alertstate="firing",
          alertname=~"NoLiveShards|ShardsUnowned|ShardDataLost|BrokerBlocked|BacklogHigh|OutputsStalled|InternalErrors|PolicyReloadFailed|Decisions.+"}[1h])
        for: 1m
        labels: {severity: page}
        annotations:
          summary: Engines have timed players out by fallback, without the policy.
          runbook: deploy/docs/runbooks.md#turnsfellback

      # If the cause has paged already, someone must still review these players' turns.
      - alert: TurnsFellBack
        expr: >-
          sum(increase(seatwarden_fallback_turns_total[10m]) > 0
          or (seatwarden_fallback_turns_total > 0 and time() - process_start_time_seconds < 600))
          unless on () ALERTS{alertname="TurnsFellBack", severity="page"}
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: Engines have timed players out by fallback, after a failure that has already paged.
          runbook: deploy/docs/runbooks.md#turnsfellback

      - alert: LeasesLost
        expr: sum(increase(seatwarden_leases_lost_total{reason!="connection"}[15m])) > 3
        labels: {severity: ticket}
        annotations:
          summary: Workers lost shard ownership {{ $value }} times in 15 minutes.
          runbook: deploy/docs/runbooks.md#leaseslost

      # A worker that starts after an outage counts it before its first scrape.
      - alert: OutageDetected
        expr: >-
          sum(increase(seatwarden_outages_total[10m]) > 0
          or (seatwarden_outages_total > 0 and time() - process_start_time_seconds < 600)) > 0
        labels: {severity: ticket}
        annotations:
          summary: The service had an outage, and moved the deadlines of open turns.
          runbook: deploy/docs/runbooks.md#outagedetected

      - alert: GatewayExpired
        expr: sum(increase(seatwarden_gateway_expiries_total[10m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: A gateway stopped sending heartbeats, so its players' turns are impaired.
          runbook: deploy/docs/runbooks.md#gatewayexpired

      # One failure impairs turns for at most five minutes, which leave the window in five more.
      - alert: TurnsImpaired
        expr: >-
          sum by (cause) (rate(seatwarden_impaired_turns_total[5m])) > 0.02 *
          scalar(sum(rate(seatwarden_events_total{type="turn.started"}[5m])))
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Over 2% of turns are getting free extra time, with the cause {{ $labels.cause }}."
          runbook: deploy/docs/runbooks.md#turnsimpaired

      - alert: EventsRefused
        expr: sum by (code) (rate(seatwarden_refused_events_total[10m])) > 0.1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Events are being refused with the code {{ $labels.code }}."
          runbook: deploy/docs/runbooks.md#eventsrefused

      - alert: ClockSkew
        expr: increase(seatwarden_future_dated_events_total[10m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is receiving timestamps more than 2 seconds in the future."
          runbook: deploy/docs/runbooks.md#clockskew

      # A gateway's series starts with its first late disconnect, which increase() would miss.
      - alert: DisconnectsReportedLate
        expr: >-
          sum by (gateway) (increase(seatwarden_late_disconnects_total{missed!="nothing"}[10m]) > 0
          or (seatwarden_late_disconnects_total{missed!="nothing"}
          unless last_over_time(seatwarden_late_disconnects_total[1h] offset 10m))) > 0
        labels: {severity: ticket}
        annotations:
          summary: "Players on {{ $labels.gateway }} timed out before their disconnects were reported."
          runbook: deploy/docs/runbooks.md#disconnectsreportedlate

      - alert: EventLoopLag
        expr: >-
          histogram_quantile(0.99, sum by (instance, le)
          (rate(seatwarden_event_loop_lag_seconds_bucket[5m]))) > 0.2
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has more than 200 ms of event loop lag."
          runbook: deploy/docs/runbooks.md#eventlooplag

  - name: seatwarden-archive
    rules:
      - alert: ArchiverDown
        expr: absent(seatwarden_archive_ready == 1)
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: No archiver is working, so recent turns cannot be explained.
          runbook: deploy/docs/runbooks.md#archiverdown

      - alert: ArchiveBehind
        expr: min(seatwarden_archive_lag_seconds) > 3600 or absent_over_time(seatwarden_archive_lag_seconds[1h])
        for: 5m
        labels: {severity: page}
        annotations:
          summary: The archive is over an hour behind. Records are lost if the audit stream drops them first.
          runbook: deploy/docs/runbooks.md#archivebehind

      # A gap is usually found at start-up, which delta() would miss. `>= 0` drops the initial NaN.
      - alert: ArchiveGap
        expr: >-
          max(seatwarden_archive_gaps >= 0) >
          (last_over_time(max(seatwarden_archive_gaps >= 0)[7d:5m] offset 1h) or vector(0))
        labels: {severity: page}
        annotations:
          summary: The broker lost audit records before they were archived.
          runbook: deploy/docs/runbooks.md#archivegap

      - alert: ArchiveRecordsUnreadable
        expr: >-
          max(seatwarden_archive_unreadable_records >= 0) >
          (last_over_time(max(seatwarden_archive_unreadable_records >= 0)[7d:5m] offset 1h) or vector(0))
        labels: {severity: ticket}
        annotations:
          summary: The archiver has set aside records that it cannot read.
          runbook: deploy/docs/runbooks.md#archiverecordsunreadable

  # These need the rabbitmq_prometheus plugin and the scrape job in prometheus.yaml.
  - name: seatwarden-broker
    rules:
      - alert: BrokerDiskLow
        expr: rabbitmq_disk_space_available_bytes < 3 * rabbitmq_disk_space_available_limit_bytes
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk left."
          runbook: deploy/docs/runbooks.md#brokerdisklow
