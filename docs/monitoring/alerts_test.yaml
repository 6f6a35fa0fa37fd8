# promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: WritDown
    interval: 1m
    input_series:
      - {series: 'up{job="writ",instance="writ-1"}', values: '1 0x10'}
    alert_rule_test:
      - {eval_time: 0m, alertname: WritDown}
      - eval_time: 5m
        alertname: WritDown
        exp_alerts:
          - exp_labels: {job: writ, instance: writ-1, severity: page}
            exp_annotations:
              summary: 'writ does not answer'
              description: 'writ-1 has not answered for two minutes. If it is down, no new ops start there. Tasks on the host continue.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritDown.md'
  - name: WritNotReady
    interval: 1m
    input_series: # of two, the one that stands by is never ready
      - {series: 'writ_check_failing{job="writ",instance="writ-1",check="surveyed"}', values: '1x30'}
      - {series: 'writ_check_failing{job="writ",instance="writ-2",check="surveyed"}', values: '0x30'}
      - {series: 'writ_check_failing{job="writ",instance="writ-2",check="host"}', values: '1x30'}
      - {series: 'writ_check_failing{job="writ",instance="writ-2",check="ledger"}', values: '0x9 1x20'}
      - {series: 'writ_check_failing{job="writ",ledger="lab",instance="writ-3",check="policy"}', values: '0x9 1x20'}
      - {series: 'writ_check_failing{job="writ",ledger="other",instance="writ-4",check="policy"}', values: '0x30'}
    alert_rule_test:
      - {eval_time: 9m, alertname: WritNotReady}
      - eval_time: 20m
        alertname: WritNotReady
        exp_alerts:
          - exp_labels: {job: writ, severity: page}
            exp_annotations:
              summary: 'writ is running but accepts no orders'
              description: 'No instance of writ has been ready for five minutes. Tasks on the host continue.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritNotReady.md'
          - exp_labels: {job: writ, ledger: lab, severity: page}
            exp_annotations:
              summary: 'writ is running but accepts no orders'
              description: 'No instance of writ lab has been ready for five minutes. Tasks on the host continue.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritNotReady.md'
  - name: WritLaunchingStopped
    interval: 1m
    input_series:
      - {series: 'writ_launching_halted{instance="writ-1"}', values: '0 1x10'}
    alert_rule_test:
      - {eval_time: 0m, alertname: WritLaunchingStopped}
      - eval_time: 5m
        alertname: WritLaunchingStopped
        exp_alerts:
          - exp_labels: {instance: writ-1, severity: page}
            exp_annotations:
              summary: 'writ has stopped launching operations'
              description: 'writ-1 starts no new ops, but still answers reads. Its log says why.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritLaunchingStopped.md'
  - name: WritLateTask
    interval: 1m
    input_series:
      - {series: 'writ_contested_total{instance="writ-1"}', values: '0x5 1x1 0x90'} # writ is restarted
    alert_rule_test:
      - {eval_time: 0m, alertname: WritLateTask}
      - {eval_time: 80m, alertname: WritLateTask}
      - eval_time: 30m
        alertname: WritLateTask
        exp_alerts:
          - exp_labels: {instance: writ-1, severity: page}
            exp_annotations:
              summary: 'The host began a task for an op that had ended'
              description: 'A delayed request took effect, perhaps on the wrong guest. Check the guest and the cluster''s task list now.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritLateTask.md'
  - name: WritLateTask before the first scrape
    interval: 1m
    input_series:
      - {series: 'writ_contested_total{instance="writ-1"}', values: '1x90'}
      - {series: 'writ_contested_age_seconds{instance="writ-1"}', values: '10+60x90'}
    alert_rule_test:
      - {eval_time: 61m, alertname: WritLateTask}
      - eval_time: 1m
        alertname: WritLateTask
        exp_alerts:
          - exp_labels: {instance: writ-1, severity: page}
            exp_annotations:
              summary: 'The host began a task for an op that had ended'
              description: 'A delayed request took effect, perhaps on the wrong guest. Check the guest and the cluster''s task list now.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritLateTask.md'
  - name: WritBypassed
    interval: 1m
    input_series:
      - {series: 'writ_bypassed_total{instance="writ-1"}', values: '0x5 1x90'}
    alert_rule_test:
      - {eval_time: 4m, alertname: WritBypassed}
      - {eval_time: 80m, alertname: WritBypassed}
      - eval_time: 8m
        alertname: WritBypassed
        exp_alerts:
          - exp_labels: {instance: writ-1, severity: page}
            exp_annotations:
              summary: 'Something was destroyed without an order'
              description: 'A user or program bypassed writ. The log of writ-1 names the user and what was destroyed.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritBypassed.md'
  - name: WritBypassed before the first scrape
    interval: 1m
    input_series:
      - {series: 'writ_bypassed_total{instance="writ-1"}', values: '1x90'}
      - {series: 'writ_bypassed_age_seconds{instance="writ-1"}', values: '10+60x90'}
    alert_rule_test:
      - {eval_time: 61m, alertname: WritBypassed}
      - eval_time: 1m
        alertname: WritBypassed
        exp_alerts:
          - exp_labels: {instance: writ-1, severity: page}
            exp_annotations:
              summary: 'Something was destroyed without an order'
              description: 'A user or program bypassed writ. The log of writ-1 names the user and what was destroyed.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritBypassed.md'
  - name: WritOpUnreadable
    interval: 1m
    input_series:
      - {series: 'writ_ops_corrupt{instance="writ-1"}', values: '0 1x10'}
    alert_rule_test:
      - {eval_time: 0m, alertname: WritOpUnreadable}
      - eval_time: 2m
        alertname: WritOpUnreadable
        exp_alerts:
          - exp_labels: {instance: writ-1, severity: page}
            exp_annotations:
              summary: 'The record of an op is damaged'
              description: '1 ops have a damaged record. They don''t run, and their targets stay locked.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritOpUnreadable.md'
  - name: WritOtherCopy
    interval: 1m
    input_series:
      - {series: 'writ_host_errors_total{instance="writ-1",call="launch",kind="other-copy"}', values: '0x5 1x5'}
    alert_rule_test:
      - {eval_time: 0m, alertname: WritOtherCopy}
      - eval_time: 7m
        alertname: WritOtherCopy
        exp_alerts:
          - exp_labels: {instance: writ-1, call: launch, kind: other-copy, severity: page}
            exp_annotations:
              summary: 'Another copy of the ledger may be acting'
              description: 'The host knows an attempt that this ledger never announced.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritOtherCopy.md'
  - name: WritOpWaitsForPerson
    interval: 1m
    input_series:
      - {series: 'writ_ops_indeterminate_oldest_seconds{instance="writ-1"}', values: '0 600 1200 1800'}
    alert_rule_test:
      - {eval_time: 0m, alertname: WritOpWaitsForPerson}
      - eval_time: 3m
        alertname: WritOpWaitsForPerson
        exp_alerts:
          - exp_labels: {instance: writ-1, severity: ticket}
            exp_annotations:
              summary: 'The outcome of an op is unknown'
              description: 'People have to find out how an op ended. It has been waiting for 30m 0s. Its target is locked until it is settled.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritOpWaitsForPerson.md'
  - name: WritQueueNearlyFull
    interval: 1m
    input_series:
      - {series: 'writ_ops_in_flight{instance="writ-1",job="writ",state="started"}', values: '900x20'}
      - {series: 'writ_ops_in_flight{instance="writ-1",job="writ",state="task-running"}', values: '64x20'}
      - {series: 'writ_queue_limit{instance="writ-1",job="writ"}', values: '1024x20'}
    alert_rule_test:
      - {eval_time: 0m, alertname: WritQueueNearlyFull}
      - eval_time: 10m
        alertname: WritQueueNearlyFull
        exp_alerts:
          - exp_labels: {instance: writ-1, job: writ, severity: ticket}
            exp_annotations:
              summary: 'The queue of ops is nearly full'
              description: '94.14% of limits.queue is in use. When the queue is full, new submissions are refused.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritQueueNearlyFull.md'
  - name: WritAppendsUncertain
    interval: 1m
    input_series:
      - {series: 'writ_append_seconds_count{instance="writ-1",outcome="unknown"}', values: '0+3x20'}
    alert_rule_test:
      - {eval_time: 0m, alertname: WritAppendsUncertain}
      - eval_time: 8m
        alertname: WritAppendsUncertain
        exp_alerts:
          - exp_labels: {instance: writ-1, outcome: unknown, severity: ticket}
            exp_annotations:
              summary: 'The ledger doesn''t confirm events'
              description: 'Appends end without a definite answer. writ repeats them, and ops wait.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritAppendsUncertain.md'
  - name: WritLedgerDiskFilling
    interval: 1m
    input_series:
      - {series: 'writ_ledger_disk_free_bytes{instance="writ-1"}', values: '25x30'}
      - {series: 'writ_ledger_disk_kept_bytes{instance="writ-1"}', values: '20x30'}
      - {series: 'writ_ledger_disk_bytes{instance="writ-1"}', values: '100x30'}
    alert_rule_test:
      - {eval_time: 0m, alertname: WritLedgerDiskFilling}
      - eval_time: 15m
        alertname: WritLedgerDiskFilling
        exp_alerts:
          - exp_labels: {instance: writ-1, severity: ticket}
            exp_annotations:
              summary: 'The ledger''s disk is nearly full'
              description: '5% of it is left. At zero, writ accepts no new ops.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritLedgerDiskFilling.md'
  - name: WritUserConfigFilling
    interval: 1m
    input_series:
      - {series: 'writ_host_user_config_bytes{instance="writ-1"}', values: '600x30'}
      - {series: 'writ_host_user_config_max_bytes{instance="writ-1"}', values: '1000x30'}
    alert_rule_test:
      - {eval_time: 0m, alertname: WritUserConfigFilling}
      - eval_time: 15m
        alertname: WritUserConfigFilling
        exp_alerts:
          - exp_labels: {instance: writ-1, severity: ticket}
            exp_annotations:
              summary: 'The host''s file of users and rights is filling up'
              description: '60% of what /etc/pve/user.cfg can hold. Once it is full, the host''s API stops answering.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritUserConfigFilling.md'
  - name: WritHostUnreachable
    interval: 1m
    input_series:
      - {series: 'writ_host_errors_total{instance="writ-1",job="writ",call="guests",kind="unreachable"}', values: '0+5x30'}
      - {series: 'writ_check_failing{instance="writ-2",job="writ",check="host"}', values: '0 1x30'} # and has nothing to order
    alert_rule_test:
      - {eval_time: 0m, alertname: WritHostUnreachable}
      - eval_time: 20m
        alertname: WritHostUnreachable
        exp_alerts:
          - exp_labels: {instance: writ-1, job: writ, severity: ticket}
            exp_annotations:
              summary: 'Proxmox VE does not answer writ'
              description: 'writ-1 has not reached the host reliably for ten minutes. Ops wait, but none is lost.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritHostUnreachable.md'
          - exp_labels: {instance: writ-2, job: writ, severity: ticket}
            exp_annotations:
              summary: 'Proxmox VE does not answer writ'
              description: 'writ-2 has not reached the host reliably for ten minutes. Ops wait, but none is lost.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritHostUnreachable.md'
  - name: WritViewBehind
    interval: 1m
    input_series:
      - {series: 'writ_view_caught_up{instance="writ-1",view="status"}', values: '1 0x30'}
    alert_rule_test:
      - {eval_time: 0m, alertname: WritViewBehind}
      - eval_time: 20m
        alertname: WritViewBehind
        exp_alerts:
          - exp_labels: {instance: writ-1, view: status, severity: ticket}
            exp_annotations:
              summary: 'Lists are behind the record'
              description: 'The view status has not followed the ledger for ten minutes. Lists and notices may lack the newest ops. Ops still run.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritViewBehind.md'
  - name: WritNoticesNotDelivered
    interval: 1m
    input_series:
      - {series: 'writ_notice_waiting_seconds{instance="writ-1",recipient="team"}', values: '0 4000x10'}
    alert_rule_test:
      - {eval_time: 0m, alertname: WritNoticesNotDelivered}
      - eval_time: 3m
        alertname: WritNoticesNotDelivered
        exp_alerts:
          - exp_labels: {instance: writ-1, recipient: team, severity: ticket}
            exp_annotations:
              summary: 'Notices are not delivered'
              description: 'team could not be reached for 1h 6m 40s. Notices to people are dropped after a day. Collectors get everything later.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritNoticesNotDelivered.md'
  - name: WritNoticesGivenUp
    interval: 1m
    input_series:
      - {series: 'writ_notices_given_up_total{instance="writ-1",recipient="team"}', values: '0x9 1x110'}
      - {series: 'writ_notices_given_up_total{instance="writ-1",recipient="mail"}', values: '7x119'}
    alert_rule_test:
      - {eval_time: 9m, alertname: WritNoticesGivenUp}
      - eval_time: 12m
        alertname: WritNoticesGivenUp
        exp_alerts:
          - exp_labels: {instance: writ-1, recipient: team, severity: ticket}
            exp_annotations:
              summary: 'Notices are lost'
              description: 'team refused notices, or could not be reached for a day. They are not sent again.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritNoticesGivenUp.md'
      - {eval_time: 110m, alertname: WritNoticesGivenUp}
  - name: WritNeedsAttention
    interval: 1m
    input_series:
      - {series: 'writ_attention_entries{instance="writ-1",kind="certificate"}', values: '0 1x30'}
      - {series: 'writ_attention_entries{instance="writ-2",kind="standby"}', values: '1x31'}
      - {series: 'writ_attention_entries{instance="writ-2",kind="order-ends"}', values: '1x31'}
    alert_rule_test:
      - {eval_time: 10m, alertname: WritNeedsAttention}
      - eval_time: 20m
        alertname: WritNeedsAttention
        exp_alerts:
          - exp_labels: {instance: writ-1, kind: certificate, severity: ticket}
            exp_annotations:
              summary: 'writ needs attention'
              description: 'writ-1 lists a problem of the kind certificate. writ status says what to do.'
              runbook_url: 'https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritNeedsAttention.md'
