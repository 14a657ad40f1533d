# Tests for `promtool test rules`. A check without expected results asserts that nothing fires.
# The intervals are Prometheus's defaults. test_alerts.py tries others.
rule_files: [../../../deploy/prometheus/alerts.yaml]
evaluation_interval: 1m
tests:
  - name: healthy service
    interval: 1m
    input_series:
      - {series: 'up{job="seatwarden", instance="w1"}', values: 1x30}
      - {series: 'seatwarden_ready{job="seatwarden", instance="w1"}', values: 1x30}
      - {series: 'seatwarden_blocked{instance="w1"}', values: 0x30}
      - {series: 'seatwarden_shards{instance="w1", state="live"}', values: 8x30}
      - {series: 'seatwarden_shards{instance="w1", state="failing"}', values: 0x30}
      - {series: 'seatwarden_shards{instance="w2", state="live"}', values: 0x30}
      - {series: 'seatwarden_shards{instance="w2", state="standby"}', values: 8x30}
      - {series: 'seatwarden_backlog_messages{instance="w1", shard="0"}', values: 12x30}
      - {series: 'seatwarden_clock_stopped_ratio{instance="w1", shard="0"}', values: 0.4x30}
      - {series: 'process_resident_memory_bytes{job="seatwarden", instance="w1"}', values: 280000000x30}
      - {series: 'process_resident_memory_bytes{job="prometheus", instance="p"}', values: 900000000x30}
      - {series: 'seatwarden_unroutable_decisions_total{instance="w1"}', values: 0x30}
      - {series: 'seatwarden_fallback_turns_total{instance="w1"}', values: 7x30}
      - {series: 'seatwarden_internal_errors_total{instance="w1"}', values: 0x30}
      - {series: 'seatwarden_dropped_messages_total{instance="w1"}', values: 0x30}
      - {series: 'seatwarden_disconnects_total{instance="w1"}', values: 0+1000x60}
      - {series: 'seatwarden_events_total{instance="w1", type="turn.started"}', values: 0+50000x60}
      - {series: 'seatwarden_outages_total{instance="w1"}', values: 0x30}
      - {series: 'seatwarden_gateway_expiries_total{instance="w1"}', values: 0x2 8x27}
      - {series: 'seatwarden_future_dated_events_total{instance="w1"}', values: 0x30}
      - {series: 'seatwarden_leases_lost_total{instance="w1", reason="connection"}', values: 0+16x30}
      - {series: 'seatwarden_refused_events_total{instance="w1", code="invalid"}', values: 0+2x30}
      - {series: 'seatwarden_decision_lateness_seconds_bucket{instance="w1", until="confirmed", le="0.01"}', values: 0+199x30}
      - {series: 'seatwarden_decision_lateness_seconds_bucket{instance="w1", until="confirmed", le="5"}', values: 0+200x30}
      - {series: 'seatwarden_decision_lateness_seconds_bucket{instance="w1", until="confirmed", le="+Inf"}', values: 0+200x30}
      - {series: 'rabbitmq_disk_space_available_bytes{instance="b1"}', values: 80000000000x30}
      - {series: 'rabbitmq_disk_space_available_limit_bytes{instance="b1"}', values: 4000000000x30}
      - {series: 'seatwarden_event_loop_lag_seconds_bucket{instance="w1", le="0.002"}', values: 0+240x30}
      - {series: 'seatwarden_event_loop_lag_seconds_bucket{instance="w1", le="+Inf"}', values: 0+240x30}
    alert_rule_test:
      - {eval_time: 20m, alertname: NoLiveShards}
      - {eval_time: 20m, alertname: WorkerNotReady}
      - {eval_time: 20m, alertname: ShardsUnowned}
      - {eval_time: 20m, alertname: ShardClockStopped}
      - {eval_time: 20m, alertname: PolicyReloadFailed}
      - {eval_time: 20m, alertname: DecisionsUnroutable}
      - {eval_time: 20m, alertname: DecisionsUnapplied}
      - {eval_time: 20m, alertname: TurnsFellBack}
      - {eval_time: 20m, alertname: DecisionsLate}
      - {eval_time: 20m, alertname: BrokerBlocked}
      - {eval_time: 20m, alertname: BacklogHigh}
      - {eval_time: 20m, alertname: WorkerMemoryHigh}
      - {eval_time: 20m, alertname: InternalErrors}
      - {eval_time: 20m, alertname: MessagesDropped}
      - {eval_time: 20m, alertname: OutputsStalled}
      - {eval_time: 20m, alertname: ShardDataLost}
      - {eval_time: 60m, alertname: DisconnectRateHigh}
      - {eval_time: 20m, alertname: LeasesLost}
      - {eval_time: 20m, alertname: OutageDetected}
      - {eval_time: 20m, alertname: GatewayExpired}
      - {eval_time: 20m, alertname: EventsRefused}
      - {eval_time: 20m, alertname: ClockSkew}
      - {eval_time: 20m, alertname: EventLoopLag}
      - {eval_time: 20m, alertname: BrokerDiskLow}

  - name: both workers are ready but one shard has no owner
    interval: 1m
    input_series:
      - {series: 'up{job="seatwarden", instance="w1"}', values: 1x10}
      - {series: 'seatwarden_ready{job="seatwarden", instance="w1"}', values: 1x10}
      - {series: 'seatwarden_ready{job="seatwarden", instance="w2"}', values: 1x10}
      - {series: 'seatwarden_shards{instance="w1", state="live"}', values: 4x10}
      - {series: 'seatwarden_shards{instance="w1", state="standby"}', values: 4x10}
      - {series: 'seatwarden_shards{instance="w2", state="live"}', values: 4x2 3x8}
      - {series: 'seatwarden_shards{instance="w2", state="standby"}', values: 4x2 5x8}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing", alertname!~"Archive.*"})', eval_time: 3m}
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname!~"Archive.*"})
        eval_time: 6m
        exp_samples: [{labels: '{alertname="ShardsUnowned"}', value: 1}]

  - name: the broker goes down, then the only worker
    interval: 1m
    input_series:
      - {series: 'up{job="seatwarden", instance="w1"}', values: 1x5 0x5}
      - {series: 'seatwarden_ready{job="seatwarden", instance="w1"}', values: 1x2 0x3}
      - {series: 'seatwarden_shards{instance="w1", state="live"}', values: 8x2 0x3}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing", alertname!~"Archive.*"})', eval_time: 2m}
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname!~"Archive.*"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="NoLiveShards"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname!~"Archive.*"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="NoLiveShards"}', value: 1}
          - {labels: '{alertname="WorkerNotReady"}', value: 1}

  - name: one of two workers is down
    interval: 1m
    input_series:
      - {series: 'up{job="seatwarden", instance="w1"}', values: 0x10}
      - {series: 'up{job="seatwarden", instance="w2"}', values: 1x10}
      - {series: 'seatwarden_ready{job="seatwarden", instance="w2"}', values: 1x10}
      - {series: 'seatwarden_shards{instance="w2", state="live"}', values: 8x10}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing", alertname!~"Archive.*"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="WorkerNotReady", instance="w1"}', value: 1}]

  - name: all remaining worker alerts
    interval: 1m
    input_series:
      - {series: 'seatwarden_shards{instance="w1", state="live"}', values: 8x20}
      - {series: 'seatwarden_blocked{instance="w1"}', values: 1x20}
      - {series: 'seatwarden_backlog_messages{instance="w1", shard="0"}', values: 9000x20}
      - {series: 'seatwarden_backlog_messages{instance="w1", shard="1"}', values: 4000x20}
      - {series: 'seatwarden_unroutable_decisions_total{instance="w1"}', values: 0x19 1x1}
      - {series: 'seatwarden_internal_errors_total{instance="w1"}', values: 0x19 1x1}
      - {series: 'seatwarden_dropped_messages_total{instance="w1"}', values: 0x19 1x1}
      - {series: 'seatwarden_shard_gaps_total{instance="w1", reason="queue_lost"}', values: 0x19 1x1}
      - {series: 'seatwarden_shard_gaps_total{instance="new", reason="queue_lost"}', values: _x19 1x1}
      - {series: 'process_start_time_seconds{instance="new"}', values: _x19 1130x1}
      - {series: 'seatwarden_shard_gaps_total{instance="old", reason="queue_lost"}', values: 1x20}
      - {series: 'process_start_time_seconds{instance="old"}', values: 0x20}
      - {series: 'seatwarden_outages_total{instance="w1"}', values: 0x19 1x1}
      - {series: 'seatwarden_gateway_expiries_total{instance="w1"}', values: 0x19 1x1}
      - {series: 'seatwarden_future_dated_events_total{instance="w1"}', values: 0x19 1x1}
      - {series: 'seatwarden_leases_lost_total{instance="w1", reason="expired"}', values: 0+2x20}
      - {series: 'seatwarden_refused_events_total{instance="w1", code="invalid"}', values: 0+12x20}
      - {series: 'seatwarden_decision_lateness_seconds_bucket{instance="w1", until="confirmed", le="0.01"}', values: 0+180x20}
      - {series: 'seatwarden_decision_lateness_seconds_bucket{instance="w1", until="confirmed", le="5"}', values: 0+200x20}
      - {series: 'seatwarden_decision_lateness_seconds_bucket{instance="w1", until="confirmed", le="+Inf"}', values: 0+200x20}
      - {series: 'seatwarden_event_loop_lag_seconds_bucket{instance="w1", le="0.2"}', values: 0+200x20}
      - {series: 'seatwarden_event_loop_lag_seconds_bucket{instance="w1", le="0.5"}', values: 0+240x20}
      - {series: 'seatwarden_event_loop_lag_seconds_bucket{instance="w1", le="+Inf"}', values: 0+240x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname!~"Archive.*"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="BacklogHigh"}', value: 1}
          - {labels: '{alertname="BrokerBlocked"}', value: 1}
          - {labels: '{alertname="ClockSkew"}', value: 1}
          - {labels: '{alertname="DecisionsLate"}', value: 1}
          - {labels: '{alertname="DecisionsUnroutable"}', value: 1}
          - {labels: '{alertname="EventsRefused"}', value: 1}
          - {labels: '{alertname="InternalErrors"}', value: 1}
          - {labels: '{alertname="OutageDetected"}', value: 1}
          - {labels: '{alertname="GatewayExpired"}', value: 1}
          - {labels: '{alertname="EventLoopLag"}', value: 1}
          - {labels: '{alertname="MessagesDropped"}', value: 1}
          - {labels: '{alertname="ShardDataLost"}', value: 2}
          - {labels: '{alertname="LeasesLost"}', value: 1}

  - name: one queue elects a leader, and another has lost its majority
    interval: 1m
    input_series:
      - {series: 'seatwarden_stalled_messages{instance="w1", recipient="/engines/a"}', values: _ 4 stale}
      - {series: 'seatwarden_stalled_messages{instance="w1", recipient="/engines/b"}', values: _ 4+8x2 stale}
    promql_expr_test:
      - expr: count by (alertname, recipient) (ALERTS{alertstate="firing", alertname=~"Outputs.*"})
        eval_time: 2m
        exp_samples: [{labels: '{alertname="OutputsStalled", recipient="/engines/b"}', value: 1}]
    alert_rule_test:
      - {eval_time: 1m, alertname: OutputsStalled}
      - {eval_time: 4m, alertname: OutputsStalled}

  - name: a gateway sends no heartbeats until it is fixed
    interval: 1m
    input_series:
      - {series: 'seatwarden_sessions_without_heartbeats{instance="w1", gateway="other"}', values: 0x3}
      - {series: 'seatwarden_sessions_without_heartbeats{instance="w1", gateway="/gateways/a"}', values: _ 2 stale}
    promql_expr_test:
      - expr: count by (alertname, gateway) (ALERTS{alertstate="firing", alertname=~"Gateway.*"})
        eval_time: 1m
        exp_samples: [{labels: '{alertname="GatewayWithoutHeartbeats", gateway="/gateways/a"}', value: 1}]
    alert_rule_test:
      - {eval_time: 2m, alertname: GatewayWithoutHeartbeats}

  - name: one worker cannot read the heartbeats, while the broker blocks another and is lost to a third
    interval: 1m
    input_series:
      - {series: 'seatwarden_heartbeats_unreadable{instance="w1"}', values: 0 1x1 0x1}
      - {series: 'seatwarden_connected{instance="w1"}', values: 1x3}
      - {series: 'seatwarden_blocked{instance="w1"}', values: 0x3}
      - {series: 'seatwarden_heartbeats_unreadable{instance="w2"}', values: 1x3}
      - {series: 'seatwarden_connected{instance="w2"}', values: 1x3}
      - {series: 'seatwarden_blocked{instance="w2"}', values: 1x3}
      - {series: 'seatwarden_heartbeats_unreadable{instance="w3"}', values: 1x3}
      - {series: 'seatwarden_connected{instance="w3"}', values: 0x3}
      - {series: 'seatwarden_blocked{instance="w3"}', values: 0x3}
    promql_expr_test:
      - expr: count by (alertname, instance, severity) (ALERTS{alertstate="firing", alertname=~"Heartbeats.*"})
        eval_time: 2m
        exp_samples: [{labels: '{alertname="HeartbeatsUnreadable", instance="w1", severity="page"}', value: 1}]
    alert_rule_test:
      - {eval_time: 1m, alertname: HeartbeatsUnreadable}
      - {eval_time: 3m, alertname: HeartbeatsUnreadable}

  - name: turns wait for two minutes of a longer hold
    interval: 1m
    input_series:
      - {series: 'seatwarden_shards_on_hold{instance="w1"}', values: 4 4 4 4}
      - {series: 'seatwarden_turns_on_hold{instance="w1"}', values: 0 4 4 0}
      - {series: 'seatwarden_turns_on_hold{instance="w2"}', values: 0 4 0 0}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing", alertname=~"NoGateway.*"})
        eval_time: 2m
        exp_samples: [{labels: '{alertname="NoGatewayServing", severity="page"}', value: 1}]
    alert_rule_test:
      - {eval_time: 0m, alertname: NoGatewayServing}
      - {eval_time: 3m, alertname: NoGatewayServing}

  - name: a gateway reports disconnects late
    interval: 1m
    input_series:
      - {series: 'seatwarden_late_disconnects_total{gateway="a", missed="grace"}', values: _x5 1x20 2x5}
      - {series: 'seatwarden_late_disconnects_total{gateway="b", missed="nothing"}', values: 0+1x30}
    alert_rule_test:
      - {eval_time: 20m, alertname: DisconnectsReportedLate}
    promql_expr_test:
      - expr: count by (gateway) (ALERTS{alertname="DisconnectsReportedLate"})
        eval_time: 6m
        exp_samples: [{labels: '{gateway="a"}', value: 1}]
      - expr: count by (gateway) (ALERTS{alertname="DisconnectsReportedLate"})
        eval_time: 28m
        exp_samples: [{labels: '{gateway="a"}', value: 1}]

  - name: the broker runs low on disk
    interval: 1m
    input_series:
      - {series: 'seatwarden_shards{instance="w1", state="live"}', values: 8x30}
      - {series: 'rabbitmq_disk_space_available_bytes{instance="b1"}', values: 80000000000x2 11000000000x15}
      - {series: 'rabbitmq_disk_space_available_limit_bytes{instance="b1"}', values: 4000000000x20}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing", alertname!~"Archive.*"})', eval_time: 2m}
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname!~"Archive.*"})
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="BrokerDiskLow"}', value: 1}

  - name: a broker on a volume of 10 GiB is reported while it is still empty
    interval: 1m
    input_series:
      - {series: 'rabbitmq_disk_space_available_bytes{instance="b1"}', values: 10737418240x10}
      - {series: 'rabbitmq_disk_space_available_limit_bytes{instance="b1"}', values: 4000000000x10}
    promql_expr_test:
      - expr: count(ALERTS{alertname="BrokerDiskLow", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{}', value: 1}]

  - name: a reload fails, and the file is fixed an hour later
    interval: 1m
    input_series:
      - {series: 'seatwarden_policy_reload_failed{instance="w1"}', values: 0 1x60 0x5}
    promql_expr_test:
      - expr: count(ALERTS{alertname="PolicyReloadFailed", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{labels: '{}', value: 1}]
      - {expr: 'ALERTS{alertname="PolicyReloadFailed"}', eval_time: 63m}

  - name: an engine crashes and leaves decisions unapplied
    interval: 1m
    input_series:
      - {series: 'seatwarden_unapplied_decisions_total{instance="w1"}', values: 0x1 3x20}
    promql_expr_test:
      - expr: count(ALERTS{alertname="DecisionsUnapplied", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{}', value: 1}]
      - {expr: 'ALERTS{alertname="DecisionsUnapplied"}', eval_time: 13m}

  - name: only an engine's link is cut
    interval: 1m
    input_series:
      - {series: 'seatwarden_shards{instance="w1", state="live"}', values: 8x120}
      - {series: 'seatwarden_fallback_turns_total{instance="w1"}', values: 0x5 1x115}
    promql_expr_test:
      - expr: count by (severity) (count_over_time(ALERTS{alertname="TurnsFellBack", alertstate="firing"}[2h]))
        eval_time: 120m
        exp_samples: [{labels: '{severity="page"}', value: 1}]
      - {expr: 'ALERTS{alertname="TurnsFellBack"}', eval_time: 17m}

  - name: an engine's link returns after its unapplied decisions' page has resolved
    interval: 1m
    input_series:
      - {series: 'seatwarden_shards{instance="w1", state="live"}', values: 8x120}
      - {series: 'seatwarden_unapplied_decisions_total{instance="w1"}', values: 0x1 3x119}
      - {series: 'seatwarden_fallback_turns_total{instance="w1"}', values: 0x30 90x90}
    promql_expr_test:
      - expr: count by (severity) (count_over_time(ALERTS{alertname="TurnsFellBack", alertstate="firing"}[2h]))
        eval_time: 120m
        exp_samples: [{labels: '{severity="ticket"}', value: 1}]
      - {expr: 'ALERTS{alertname="TurnsFellBack"}', eval_time: 42m}

  - name: fallbacks are reported after an outage's page has resolved
    interval: 1m
    input_series:
      - {series: 'seatwarden_shards{instance="w1", state="live"}', values: 8x2 0x4 8x113}
      - {series: 'seatwarden_fallback_turns_total{instance="w1"}', values: 0x10 90x110}
    promql_expr_test:
      - expr: count by (severity) (count_over_time(ALERTS{alertname="TurnsFellBack", alertstate="firing"}[2h]))
        eval_time: 120m
        exp_samples: [{labels: '{severity="ticket"}', value: 1}]
      - {expr: 'ALERTS{alertname="TurnsFellBack"}', eval_time: 22m}

  - name: turns fall back long after an outage
    interval: 1m
    input_series:
      - {series: 'seatwarden_shards{instance="w1", state="live"}', values: 8x2 0x4 8x113}
      - {series: 'seatwarden_fallback_turns_total{instance="w1"}', values: 0x80 1x40}
    promql_expr_test:
      - expr: count by (severity) (count_over_time(ALERTS{alertname="TurnsFellBack", alertstate="firing"}[2h]))
        eval_time: 120m
        exp_samples: [{labels: '{severity="page"}', value: 1}]
      - {expr: 'ALERTS{alertname="TurnsFellBack"}', eval_time: 92m}

  - name: a new worker counts fallbacks before its first scrape
    interval: 1m
    input_series:
      - {series: 'seatwarden_shards{instance="w1", state="live"}', values: 8x120}
      - {series: 'seatwarden_fallback_turns_total{instance="w1"}', values: _x5 4x115}
      - {series: 'process_start_time_seconds{instance="w1"}', values: _x5 290x115}
    promql_expr_test:
      - expr: count by (severity) (count_over_time(ALERTS{alertname="TurnsFellBack", alertstate="firing"}[2h]))
        eval_time: 120m
        exp_samples: [{labels: '{severity="page"}', value: 1}]
      - {expr: 'ALERTS{alertname="TurnsFellBack"}', eval_time: 17m}

  - name: a worker grows by 7 MiB a minute, and would reach its limit after an hour
    interval: 1m
    input_series:
      - {series: 'process_resident_memory_bytes{job="seatwarden", instance="w1"}', values: 96468992+7340032x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="WorkerMemoryHigh", alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{instance="w1"}', value: 1}]

  - name: the archiver disappears
    interval: 1m
    input_series:
      - {series: 'seatwarden_archive_ready{instance="a"}', values: 1x5 stale}
      - {series: 'seatwarden_archive_lag_seconds{instance="a"}', values: 5x5 stale}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname=~"Archive.*"})
        eval_time: 8m
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname=~"Archive.*"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ArchiverDown"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname=~"Archive.*"})
        eval_time: 75m
        exp_samples: [{labels: '{alertname="ArchiverDown"}', value: 1}, {labels: '{alertname="ArchiveBehind"}', value: 1}]

  - name: the database fails, and the archiver then catches up
    interval: 1m
    input_series:
      - {series: 'seatwarden_archive_ready{instance="a"}', values: 0x80 1x20}
      - {series: 'seatwarden_archive_lag_seconds{instance="a"}', values: 0+60x90 5x10}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname=~"Archive.*"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="ArchiverDown"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname=~"Archive.*"})
        eval_time: 85m
        exp_samples: [{labels: '{alertname="ArchiveBehind"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname=~"Archive.*"})
        eval_time: 95m

  - name: a hundred players disconnect at once, spread over two workers
    interval: 1m
    input_series:
      - {series: 'seatwarden_events_total{instance="w1", type="turn.started"}', values: 0+400x70}
      - {series: 'seatwarden_disconnects_total{instance="w1"}', values: 0+4x60 294+4x10}
      - {series: 'seatwarden_disconnects_total{instance="w2"}', values: 0x60 50x10}
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing", alertname="DisconnectRateHigh"})
        eval_time: 61m
        exp_samples: [{labels: '{}', value: 1}]
    alert_rule_test:
      - {eval_time: 60m, alertname: DisconnectRateHigh}
      - {eval_time: 64m, alertname: DisconnectRateHigh}

  - name: usual traffic returns after an idle hour, and 35 minutes later many players disconnect
    interval: 1m
    input_series:
      - {series: 'seatwarden_events_total{instance="w1", type="turn.started"}', values: _x65 10000+10000x40}
      - {series: 'seatwarden_disconnects_total{instance="w1"}', values: 0x64 200+200x35 9200+200x4}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="DisconnectRateHigh"}[100m])
        eval_time: 100m
      - expr: count(ALERTS{alertstate="firing", alertname="DisconnectRateHigh"})
        eval_time: 101m
        exp_samples: [{labels: '{}', value: 1}]

  - name: the workers start after an hour of downtime, and the players return over ten minutes
    interval: 1m
    input_series:
      - {series: 'seatwarden_events_total{instance="w1", type="turn.started"}', values: _x65 0+1000x4 5000+4000x4 25000+10000x40}
      - {series: 'seatwarden_disconnects_total{instance="w1"}', values: _x65 0+20x4 100+80x4 500+200x40}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="DisconnectRateHigh"}[110m])
        eval_time: 110m

  - name: an engine's slow clock impairs turns for good, and a gateway's shutdown for five minutes
    interval: 1m
    input_series:
      - {series: 'seatwarden_events_total{instance="w1", type="turn.started"}', values: 0+1000x30}
      - {series: 'seatwarden_impaired_turns_total{instance="w1", cause="late-start"}', values: 0+30x30}
      - {series: 'seatwarden_impaired_turns_total{instance="w1", cause="gateway-silent"}', values: 0+500x5 2500x24}
      - {series: 'seatwarden_impaired_turns_total{instance="w1", cause="handover"}', values: 0+10x30}
    promql_expr_test:
      - expr: count by (cause) (ALERTS{alertstate="firing", alertname="TurnsImpaired"})
        eval_time: 22m
        exp_samples: [{labels: '{cause="late-start"}', value: 1}]
    alert_rule_test:
      - {eval_time: 14m, alertname: TurnsImpaired}

  - name: an archiver starts with a gap, later finds an unreadable record, and is replaced
    interval: 1m
    input_series:
      - {series: 'seatwarden_archive_ready{instance="a"}', values: 1x240}
      - {series: 'seatwarden_archive_lag_seconds{instance="a"}', values: 5x240}
      - {series: 'seatwarden_archive_gaps{instance="a"}', values: 1x150 stale}
      - {series: 'seatwarden_archive_gaps{instance="b"}', values: _x160 NaN 1x80}
      - {series: 'seatwarden_archive_unreadable_records{instance="a"}', values: 0x80 1x70 stale}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname=~"Archive.*"})
        eval_time: 1m
        exp_samples: [{labels: '{alertname="ArchiveGap"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname=~"Archive.*"})
        eval_time: 85m
        exp_samples: [{labels: '{alertname="ArchiveRecordsUnreadable"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname=~"Archive.*"})
        eval_time: 162m
    alert_rule_test:
      - {eval_time: 222m, alertname: ArchiverDown}
      - {eval_time: 222m, alertname: ArchiveBehind}
      - {eval_time: 222m, alertname: ArchiveGap}
      - {eval_time: 222m, alertname: ArchiveRecordsUnreadable}

  - name: a worker that keeps stalling
    interval: 1m
    input_series:
      - {series: 'seatwarden_clock_stopped_ratio{instance="w1", shard="0"}', values: 0x5}
      - {series: 'seatwarden_clock_stopped_ratio{instance="w2", shard="1"}', values: 0 0.9x4}
    promql_expr_test:
      - expr: ALERTS{alertname="ShardClockStopped", alertstate="firing"}
        eval_time: 3m
        exp_samples:
          - {labels: 'ALERTS{alertname="ShardClockStopped", alertstate="firing", severity="page", shard="1"}', value: 1}
