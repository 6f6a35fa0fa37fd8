# Alerts on a service, for Prometheus. severity page: a person at once, ticket: within a day.
# Scrape it as job writ (GET /metrics, a token with the scope read). Each alert has a page on what to do.
groups:
  - name: writ
    rules:
      - alert: WritDown
        expr: 'up{job="writ"} == 0'
        for: 2m
        labels: {severity: page}
        annotations:
          summary: 'writ does not answer'
          description: '{{ $labels.instance }} has not answered for two minutes. If it is down, no new ops start there. Tasks on the host continue.'
          runbook_url: https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritDown.md
      - alert: WritNotReady
        # Of several instances over one ledger one is ready; the host has an alert of its own.
        expr: 'min by (job, ledger) (max by (instance, job, ledger) (writ_check_failing{check!="host"})) > 0'
        for: 5m
        labels: {severity: page}
        annotations:
          summary: 'writ is running but accepts no orders'
          description: 'No instance of {{ $labels.job }}{{ with $labels.ledger }} {{ . }}{{ end }} has been ready for five minutes. Tasks on the host continue.'
          runbook_url: https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritNotReady.md
      - alert: WritLaunchingStopped
        expr: 'writ_launching_halted > 0'
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'writ has stopped launching operations'
          description: '{{ $labels.instance }} starts no new ops, but still answers reads. Its log says why.'
          runbook_url: https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritLaunchingStopped.md
      - alert: WritLateTask
        # As for WritBypassed.
        expr: 'increase(writ_contested_total[1h]) > 0 or writ_contested_age_seconds < 3600'
        labels: {severity: page}
        annotations:
          summary: 'The host began a task for an op that had ended'
          description: 'A delayed request took effect, perhaps on the wrong guest. Check the guest and the cluster''s task list now.'
          runbook_url: https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritLateTask.md
      - alert: WritBypassed
        # The increase outlasts a restart. The age needs no earlier sample, so it also catches a bypass that writ finds at its start.
        expr: 'increase(writ_bypassed_total[1h]) > 0 or writ_bypassed_age_seconds < 3600'
        labels: {severity: page}
        annotations:
          summary: 'Something was destroyed without an order'
          description: 'A user or program bypassed writ. The log of {{ $labels.instance }} names the user and what was destroyed.'
          runbook_url: https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritBypassed.md
      - alert: WritOpUnreadable
        expr: 'writ_ops_corrupt > 0'
        labels: {severity: page}
        annotations:
          summary: 'The record of an op is damaged'
          description: '{{ $value }} ops have a damaged record. They don''t run, and their targets stay locked.'
          runbook_url: https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritOpUnreadable.md
      - alert: WritOtherCopy
        expr: 'writ_other_copy_suspected > 0 or on (instance, job) writ_host_errors_total{kind="other-copy"} > 0'
        labels: {severity: page}
        annotations:
          summary: 'Another copy of the ledger may be acting'
          description: 'The host knows an attempt that this ledger never announced.'
          runbook_url: https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritOtherCopy.md
      - alert: WritOpWaitsForPerson
        expr: 'writ_ops_indeterminate_oldest_seconds > 900'
        labels: {severity: ticket}
        annotations:
          summary: 'The outcome of an op is unknown'
          description: 'People have to find out how an op ended. It has been waiting for {{ $value | humanizeDuration }}. Its target is locked until it is settled.'
          runbook_url: https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritOpWaitsForPerson.md
      - alert: WritQueueNearlyFull
        expr: 'sum without (state) (writ_ops_in_flight) / on (instance, job) writ_queue_limit > 0.8'
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: 'The queue of ops is nearly full'
          description: '{{ $value | humanizePercentage }} of limits.queue is in use. When the queue is full, new submissions are refused.'
          runbook_url: https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritQueueNearlyFull.md
      - alert: WritAppendsUncertain
        expr: 'rate(writ_append_seconds_count{outcome="unknown"}[5m]) > 0'
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: 'The ledger doesn''t confirm events'
          description: 'Appends end without a definite answer. writ repeats them, and ops wait.'
          runbook_url: https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritAppendsUncertain.md
      - alert: WritLedgerDiskFilling
        expr: '(writ_ledger_disk_free_bytes - writ_ledger_disk_kept_bytes) / writ_ledger_disk_bytes < 0.1'
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: 'The ledger''s disk is nearly full'
          description: '{{ $value | humanizePercentage }} of it is left. At zero, writ accepts no new ops.'
          runbook_url: https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritLedgerDiskFilling.md
      - alert: WritUserConfigFilling
        expr: 'writ_host_user_config_bytes / writ_host_user_config_max_bytes > 0.5'
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: 'The host''s file of users and rights is filling up'
          description: '{{ $value | humanizePercentage }} of what /etc/pve/user.cfg can hold. Once it is full, the host''s API stops answering.'
          runbook_url: https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritUserConfigFilling.md
      - alert: WritHostUnreachable
        expr: 'max by (instance, job) (writ_check_failing{check="host"}) > 0 or sum by (instance, job) (rate(writ_host_errors_total{kind=~"unreachable|timeout"}[5m])) > 0'
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: 'Proxmox VE does not answer writ'
          description: '{{ $labels.instance }} has not reached the host reliably for ten minutes. Ops wait, but none is lost.'
          runbook_url: https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritHostUnreachable.md
      - alert: WritViewBehind
        expr: 'writ_view_caught_up == 0'
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: 'Lists are behind the record'
          description: 'The view {{ $labels.view }} has not followed the ledger for ten minutes. Lists and notices may lack the newest ops. Ops still run.'
          runbook_url: https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritViewBehind.md
      - alert: WritNoticesNotDelivered
        expr: 'writ_notice_waiting_seconds > 3600'
        labels: {severity: ticket}
        annotations:
          summary: 'Notices are not delivered'
          description: '{{ $labels.recipient }} could not be reached for {{ $value | humanizeDuration }}. Notices to people are dropped after a day. Collectors get everything later.'
          runbook_url: https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritNoticesNotDelivered.md
      - alert: WritNoticesGivenUp
        expr: 'increase(writ_notices_given_up_total[1h]) > 0 or writ_notices_given_up_age_seconds < 3600'
        labels: {severity: ticket}
        annotations:
          summary: 'Notices are lost'
          description: '{{ $labels.recipient }} refused notices, or could not be reached for a day. They are not sent again.'
          runbook_url: https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritNoticesGivenUp.md
      - alert: WritNeedsAttention
        expr: 'writ_attention_entries{kind!~"standby|rehearsal|order-ends"} > 0'
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: 'writ needs attention'
          description: '{{ $labels.instance }} lists a problem of the kind {{ $labels.kind }}. writ status says what to do.'
          runbook_url: https://github.com/writ-pve/writ/blob/main/docs/runbooks/WritNeedsAttention.md
