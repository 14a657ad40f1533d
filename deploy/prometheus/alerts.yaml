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
          description: >-
            No worker has processed a shard for 30 seconds, or Prometheus cannot reach any worker. If the
            workers have stopped, players who do not act are timed out by fallback. Run `seatwarden doctor`,
            and check that the broker and the workers are running.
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
          description: >-
            Some shards have had no working owner for over two minutes, so players at their tables who do not
            act are timed out by fallback. Run `seatwarden doctor`, which lists these shards, and ask each
            worker's /ready why it is not ready.
          runbook: deploy/docs/runbooks.md#shardsunowned

      # The ratio passes a half 30s after the stalls begin, and drops below it 30s after they end.
      - alert: ShardClockStopped
        expr: max by (shard) (seatwarden_clock_stopped_ratio) > 0.5
        for: 90s
        labels: {severity: page}
        annotations:
          summary: "The clock of shard {{ $labels.shard }} has mostly been stopped for two minutes, so its tables wait."
          description: >-
            The shard's worker keeps stalling, and each stall stops the turns' clocks. Players see their
            deadlines move again and again. Run `seatwarden shards` to find the owner. If only its shards are
            affected, stop it, and the other workers take them over.
          runbook: deploy/docs/runbooks.md#shardclockstopped

      - alert: WorkerNotReady
        expr: seatwarden_ready == 0 or up{job="seatwarden"} == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is not ready or is unreachable."
          description: >-
            This worker has not been ready for two minutes, or Prometheus cannot reach it. Players are not
            affected if `seatwarden shards` shows that the other workers process every shard. Ask the worker's
            /ready for the reason, or read its log if it has exited.
          runbook: deploy/docs/runbooks.md#workernotready

      - alert: PolicyReloadFailed
        expr: seatwarden_policy_reload_failed == 1
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} could not reload its policies, and would not start again."
          description: >-
            The worker keeps its previous policies, and refuses any turn that names a new one. Do not restart
            it, because it cannot start with an invalid file. Correct or remove the file that the log event
            policy_invalid names.
          runbook: deploy/docs/runbooks.md#policyreloadfailed

      - alert: DecisionsUnroutable
        expr: increase(seatwarden_unroutable_decisions_total[5m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has made decisions that matched no queue."
          description: >-
            The engine that started a turn stopped over five minutes ago, or has never bound its queue, so the
            table may be stuck. Run `seatwarden doctor`, which shows the stuck seats.
          runbook: deploy/docs/runbooks.md#decisionsunroutable

      - alert: DecisionsUnapplied
        expr: sum(increase(seatwarden_unapplied_decisions_total[10m])) > 0
        labels: {severity: page}
        annotations:
          summary: An engine has not applied decisions in the last 10 minutes.
          description: >-
            An engine left a turn open for 30 seconds after its decision, ended it with its own timeout, or
            ended it without an action. A table may be stuck, or a turn may have ended against your policy.
            The log event decision_unapplied names the engine and the turn, and `seatwarden doctor` shows the
            seats that are still stuck.
          runbook: deploy/docs/runbooks.md#decisionsunapplied

      - alert: DecisionsLate
        expr: >-
          histogram_quantile(0.99, sum by (le)
          (rate(seatwarden_decision_lateness_seconds_bucket{until="confirmed"}[5m]))) > 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: The 99th percentile of decision latency is above one second.
          description: >-
            For five minutes, over 1% of decisions have reached the broker more than a second after the
            deadline. Players lose no time, but tables wait longer. Open the dashboard's panel "Decision
            latency" to see whether the worker or the broker is slow.
          runbook: deploy/docs/runbooks.md#decisionslate

      - alert: BrokerBlocked
        expr: seatwarden_blocked == 1
        for: 30s
        labels: {severity: page}
        annotations:
          summary: The broker is blocking publishers because of a memory or disk alarm.
          description: >-
            RabbitMQ has accepted no messages for 30 seconds. No decisions are made until its alarm clears, so
            players who do not act are timed out by fallback. Run `rabbitmq-diagnostics alarms`. Never empty a
            seatwarden.shard.* queue.
          runbook: deploy/docs/runbooks.md#brokerblocked

      - alert: BacklogHigh
        expr: max by (shard) (seatwarden_backlog_messages) > 5000
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} messages are waiting for shard {{ $labels.shard }}."
          description: >-
            The shard's worker has been behind for two minutes, so decisions come late, and players may be
            timed out by fallback. Check whether the worker is short of CPU time, or a backend repeats its
            events. Never purge a shard's queue.
          runbook: deploy/docs/runbooks.md#backloghigh

      # Compose and Kubernetes limit a worker to 512 MiB. Change this threshold with that limit.
      - alert: WorkerMemoryHigh
        expr: process_resident_memory_bytes{job="seatwarden"} > 320 * 1024 * 1024
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanize1024 }}B of memory, and may be killed at 512 MiB."
          description: >-
            Players are not affected until the worker is killed at its limit. A restart does not help, because
            the next owner restores the same seats. Raise the memory limit of every worker, so that any one of
            them could own all the shards.
          runbook: deploy/docs/runbooks.md#workermemoryhigh

      - alert: InternalErrors
        expr: increase(seatwarden_internal_errors_total[10m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has logged an internal error."
          description: >-
            The worker has hit a bug in seatwarden. An affected turn is left to the engine's fallback, and an
            affected event is kept as a dead letter. Keep the traceback from the log event internal_error.
          runbook: deploy/docs/runbooks.md#internalerrors

      - alert: GatewayWithoutHeartbeats
        expr: sum by (gateway) (seatwarden_sessions_without_heartbeats) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.gateway }} reports sessions but no heartbeats, so its players can lose their grace periods."
          description: >-
            The gateway reported a session over 30 seconds ago, and has sent no heartbeat since. If it
            crashes, its players still count as connected, and get no grace period. Check whether the process
            that the log event gateway_without_heartbeats names is running.
          runbook: deploy/docs/runbooks.md#gatewaywithoutheartbeats

      - alert: NoGatewayServing
        expr: sum(seatwarden_turns_on_hold) > 0
        for: 20s
        labels: {severity: page}
        annotations:
          summary: No gateway reports a player, and {{ $value }} turns are waiting.
          description: >-
            The last players were lost together, and nobody has got through since. Each turn waits for up to
            10 minutes, and costs its player nothing. Check the gateways, their links to the engines, and the
            proxy, load balancer and network in front of them. In a nearly empty room, the cause can be
            harmless: the last players left together, or shared a network that failed, or did not return after
            a deploy.
          runbook: deploy/docs/runbooks.md#nogatewayserving

      - alert: HeartbeatsUnreadable
        expr: seatwarden_heartbeats_unreadable == 1 and seatwarden_connected == 1 and seatwarden_blocked == 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} cannot read the gateways' heartbeats, so every turn on its shards is impaired."
          description: >-
            For 30 seconds, the worker's test messages have not come back through the stream
            seatwarden.heartbeats. To this worker every gateway seems to have failed, so play is slower. Run
            `seatwarden doctor`, and look for a stopped replica.
          runbook: deploy/docs/runbooks.md#heartbeatsunreadable

      - alert: OutputsStalled
        expr: sum by (recipient) (seatwarden_stalled_messages) > 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "A queue that receives the messages for {{ $labels.recipient }} has no leader or is full."
          description: >-
            For 30 seconds, a queue has not accepted the workers' messages. If it is your backend's, players
            may see no countdown, but the clients still fetch their decisions. If it is the audit stream or a
            shard's queue, the shard will stop. The log event outputs_stalled names the recipient.
          runbook: deploy/docs/runbooks.md#outputsstalled

      - alert: MessagesDropped
        expr: increase(seatwarden_dropped_messages_total[10m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} dropped undeliverable outputs or invalid heartbeats."
          description: >-
            Players may have seen no countdown, and a table may be stuck. Look in the worker's log for
            messages_dropped, refusals_dropped or invalid_heartbeats_dropped.
          runbook: deploy/docs/runbooks.md#messagesdropped

      # The loss can be found at start-up, before the first scrape, which increase() would miss.
      - alert: ShardDataLost
        expr: >-
          increase(seatwarden_shard_gaps_total[10m]) > 0
          or (seatwarden_shard_gaps_total > 0 and ignoring (reason) time() - process_start_time_seconds < 600)
        labels: {severity: page}
        annotations:
          summary: "The broker has lost part of a shard: {{ $labels.reason }}."
          description: >-
            Part of a shard's saved state, or some of its waiting events, are gone, so seatwarden may be wrong
            about who is connected. The log event shard_data_lost gives the period. Restart the gateways, so
            that they report their sessions again, and follow the runbook for this reason.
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
          description: >-
            Unless the gateways attribute these disconnects to a failure on your side, the players can lose
            their time banks and their hands. Check your network, and whether a deploy is in progress.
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
          description: >-
            An engine got no decision for some turns, and checked or folded for the players. A fallback gives
            no all-in protection, so a player may have lost a hand that your policy protects. The failure may
            already be over. The log event turn_fell_back names the engine and the turns.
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
          description: >-
            An engine got no decision for some turns, and checked or folded for the players. A fallback gives
            no all-in protection, so a player may have lost a hand that your policy protects. The failure may
            already be over. The log event turn_fell_back names the engine and the turns.
          runbook: deploy/docs/runbooks.md#turnsfellback

      - alert: LeasesLost
        expr: sum(increase(seatwarden_leases_lost_total{reason!="connection"}[15m])) > 3
        labels: {severity: ticket}
        annotations:
          summary: Workers lost shard ownership {{ $value }} times in 15 minutes.
          description: >-
            A worker keeps a shard only while it can write to the shard's journal. Each loss causes a
            handover, during which the shard's clocks stop and its decisions wait. Read the reason in the log
            event lease_lost.
          runbook: deploy/docs/runbooks.md#leaseslost

      # A worker that starts after an outage counts it before its first scrape.
      - alert: OutageDetected
        expr: >-
          sum(increase(seatwarden_outages_total[10m]) > 0
          or (seatwarden_outages_total > 0 and time() - process_start_time_seconds < 600)) > 0
        labels: {severity: ticket}
        annotations:
          summary: The service had an outage, and moved the deadlines of open turns.
          description: >-
            The service has recovered, and the players in open turns got the lost time back. The log event
            outage_detected gives the period. Look in the workers' and the broker's logs for what happened
            then.
          runbook: deploy/docs/runbooks.md#outagedetected

      - alert: GatewayExpired
        expr: sum(increase(seatwarden_gateway_expiries_total[10m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: A gateway stopped sending heartbeats, so its players' turns are impaired.
          description: >-
            A gateway crashed, lost its connection to the broker, or was stopped without closing its client.
            Its players' open turns normally got extra time, and cost them nothing. Read the log of the
            gateway that the log event gateway_expired names, and restart it if it is down.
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
          description: >-
            For 15 minutes, failures on your side have given players extra time, even beyond the policy's
            limits, so tables are slower. Run `seatwarden doctor`, and look the cause up in the runbook.
          runbook: deploy/docs/runbooks.md#turnsimpaired

      - alert: EventsRefused
        expr: sum by (code) (rate(seatwarden_refused_events_total[10m])) > 0.1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Events are being refused with the code {{ $labels.code }}."
          description: >-
            A refused event has no effect. A turn whose start is refused gets no decision, and ends by
            fallback if the player does not act. The log event event_refused names the sender in its field
            source. Fix that program, or roll it back.
          runbook: deploy/docs/runbooks.md#eventsrefused

      - alert: ClockSkew
        expr: increase(seatwarden_future_dated_events_total[10m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is receiving timestamps more than 2 seconds in the future."
          description: >-
            Either the sender's clock is ahead, or the worker's is behind, so players can get too much or too
            little time. The log event publisher_clock_ahead names the sender. Check NTP on both machines.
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
          description: >-
            These players missed a grace period or all-in protection. To find their turns, run `seatwarden
            explain --since TIME`, and look for the words "too late for".
          runbook: deploy/docs/runbooks.md#disconnectsreportedlate

      - alert: EventLoopLag
        expr: >-
          histogram_quantile(0.99, sum by (instance, le)
          (rate(seatwarden_event_loop_lag_seconds_bucket[5m]))) > 0.2
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has more than 200 ms of event loop lag."
          description: >-
            The worker is short of CPU time, so its decisions are delayed. Remove any CPU limit from it, or
            move other busy processes to another machine.
          runbook: deploy/docs/runbooks.md#eventlooplag

  - name: seatwarden-archive
    rules:
      - alert: ArchiverDown
        expr: absent(seatwarden_archive_ready == 1)
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: No archiver is working, so recent turns cannot be explained.
          description: >-
            No archiver has worked for five minutes, or Prometheus cannot reach it. Players are not affected.
            Run `seatwarden doctor`, which shows whether the database responds, and how far behind the archive
            is.
          runbook: deploy/docs/runbooks.md#archiverdown

      - alert: ArchiveBehind
        expr: min(seatwarden_archive_lag_seconds) > 3600 or absent_over_time(seatwarden_archive_lag_seconds[1h])
        for: 5m
        labels: {severity: page}
        annotations:
          summary: The archive is over an hour behind. Records are lost if the audit stream drops them first.
          description: >-
            Players are not affected, and the missing records wait in the audit stream. Do not shrink or
            delete that stream now. Run `seatwarden doctor`, and check that the archiver is running.
          runbook: deploy/docs/runbooks.md#archivebehind

      # A gap is usually found at start-up, which delta() would miss. `>= 0` drops the initial NaN.
      - alert: ArchiveGap
        expr: >-
          max(seatwarden_archive_gaps >= 0) >
          (last_over_time(max(seatwarden_archive_gaps >= 0)[7d:5m] offset 1h) or vector(0))
        labels: {severity: page}
        annotations:
          summary: The broker lost audit records before they were archived.
          description: >-
            The records cannot be recovered, so you may be unable to explain some turns to players. The
            archiver's log event archive_gap gives the period.
          runbook: deploy/docs/runbooks.md#archivegap

      - alert: ArchiveRecordsUnreadable
        expr: >-
          max(seatwarden_archive_unreadable_records >= 0) >
          (last_over_time(max(seatwarden_archive_unreadable_records >= 0)[7d:5m] offset 1h) or vector(0))
        labels: {severity: ticket}
        annotations:
          summary: The archiver has set aside records that it cannot read.
          description: >-
            Play is not affected, but `seatwarden explain` cannot show these records. Their content is in the
            table unreadable. The archiver's log event archive_record_unreadable gives the reason.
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
          description: >-
            The node has less than three times its disk_free_limit available. At that limit, RabbitMQ blocks
            all publishers, and decisions stop. Add disk space. Never empty a seatwarden.shard.* queue.
          runbook: deploy/docs/runbooks.md#brokerdisklow
