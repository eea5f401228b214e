# Alert rules for Prometheus; see OPERATIONS.md. An idle mesh makes no blocks, and raises no alert.
groups:
  - name: tallymesh
    rules:
      - alert: TallymeshNodeDown
        expr: up{job="tallymesh"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Check that it is running, and that the token of Prometheus is valid.
      - alert: TallymeshNotReady
        expr: tallymesh_ready == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is not ready for operations"
          description: It has halted, is catching up, or has too few peers. Open Mesh in its console.
      - alert: TallymeshNoProgress
        expr: (tallymesh_pending_operations + tallymesh_waiting_operations + tallymesh_views_given_up > 0)
          and changes(tallymesh_height[2m]) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has work but finalizes no blocks"
          description: Run `tally shell --all -c why`.
      - alert: TallymeshStale
        expr: tallymesh_stale_seconds > 30
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} reaches no quorum, or is behind; it refuses reads, and writes wait"
          description: Too many voters may be down. Run `tally shell --all -c why`.
      - alert: TallymeshActorFails
        expr: tallymesh_actors_switched_off + tallymesh_actors_hung > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has actors that hang or are switched off"
          description: Run `why` in `tally shell`.
      - alert: TallymeshDiskFillsUp
        expr: tallymesh_disk_days_left < 30 or tallymesh_disk_free_bytes < tallymesh_disk_bytes / 5
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is 80 % full, or will be full within 30 days"
          description: See "Plan the disk" in OPERATIONS.md.
      - alert: TallymeshDiskAlmostFull
        expr: tallymesh_disk_days_left < 7 or tallymesh_disk_free_bytes < tallymesh_disk_bytes / 20
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} is 95 % full, or will be full within a week"
          description: The node stops then. See "Plan the disk" in OPERATIONS.md.
      - alert: TallymeshDiskTightForErasure
        expr: tallymesh_disk_days_left_for_erasure < 30 and tallymesh_erasure_files == 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} may lack room for an erasure within 30 days"
          description: See "Plan the disk" in OPERATIONS.md.
      - alert: TallymeshBackupOld
        expr: time() - tallymesh_last_backup_seconds > 7 * 86400
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no backup of the last week"
          description: Run `tally backup create`.
      - alert: TallymeshArchiveFails
        expr: tallymesh_archive_failing + tallymesh_archive_damaged_segments > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The archive of {{ $labels.instance }} cannot be used, or is damaged"
          description: Run `tally shell -c why`.
      - alert: TallymeshHistoryStuck
        expr: tallymesh_history_stuck > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "No voter sends the history that {{ $labels.instance }} lacks"
          description: Run `tally shell -c why`.
      - alert: TallymeshFewCopies
        expr: tallymesh_history_few_copies > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} knows of old blocks that few voters hold, or none"
          description: Wipe or remove no voter. Run `tally shell --all -c why`.
      - alert: TallymeshCheckpointDiffers
        expr: tallymesh_checkpoint_differs > 0
        labels: { severity: critical }
        annotations:
          summary: "The tables of {{ $labels.instance }} differ from the certified checkpoint"
          description: Run `tally shell -c why`.
      - alert: TallymeshConversionLacksSpace
        expr: tallymesh_conversion_lacks_space > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has too little disk space to convert its stores"
          description: "Free as much space as the ledger uses. The node then continues by itself."
      - alert: TallymeshErasureLacksSpace
        expr: tallymesh_erasure_lacks_space > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has too little disk space to complete an erasure"
          description: Free disk space; `why` in `tally shell` says how much.
      - alert: TallymeshErasureWaits
        expr: max by (kind, place) (tallymesh_erasure_waiting_seconds) > 6 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "An erasure has been waiting for the {{ $labels.kind }} {{ $labels.place }} for more than six hours"
          description: "`why` in `tally shell` names the erasure. For a copy, see `tally sync status` there."
      - alert: TallymeshBudgetLow
        expr: tallymesh_budget_left_bytes < tallymesh_budget_bytes / 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} has used nine tenths of its daily budget"
          description: Run `tally node usage`. A quorum can raise it with `tally node budget`.
      - alert: TallymeshPeerDown
        expr: tallymesh_peers - tallymesh_peers_up > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no link to {{ $value }} of its peers"
          description: Its console names them.
      - alert: TallymeshResultsNotAttested
        expr: tallymesh_executed_height - tallymesh_attested_height > 1000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has results that no quorum has attested"
          description: Run `tally compare`.
      - alert: TallymeshEvidence
        expr: tallymesh_evidence > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has proof that a node misbehaved"
          description: Run `evidence` in `tally shell`.
      - alert: TallymeshRequestsFail
        expr: sum without (code) (rate(tallymesh_http_requests_total{code=~"5.."}[5m])) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} fails more than one request a second"
          description: It may be overloaded. Open Mesh in its console.
      - alert: TallymeshCertificateExpires
        expr: (tallymesh_certificate_expiry_seconds > 0) - time() < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The TLS certificate of {{ $labels.instance }} is valid for less than 30 days"
          description: Replace it and send HUP to tallyd.
      - alert: TallymeshTokenExpires
        expr: (tallymesh_token_expiry_seconds > 0) - time() < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: "A token of {{ $labels.instance }} is valid for less than 30 days"
          description: Run `why` in `tally shell` to see the account, then `tally account token`.
      - alert: TallymeshWebhookLate
        expr: tallymesh_webhook_oldest_undelivered_seconds > 900
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot deliver to webhook {{ $labels.webhook }}"
          description: Run `tally node webhook list`.
      - alert: TallymeshSyncLate
        expr: tallymesh_sync_up == 0 or tallymesh_sync_oldest_pending_seconds > 300 or tallymesh_sync_lag_blocks > 1000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The synchronisation {{ $labels.name }} at {{ $labels.instance }} does not keep up"
          description: Run `tally sync status` with its file.
      - alert: TallymeshSyncRetainsLog
        expr: tallymesh_sync_retained_log_bytes > 4 * 2^30
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The database of the synchronisation {{ $labels.name }} keeps {{ $value | humanize1024 }}B of its log"
          description: Its disk can fill. Run `tally sync status` with its file; `tally sync remove` drops the slot.
      - alert: TallymeshSyncNeedsPerson
        expr: tallymesh_sync_refused + tallymesh_sync_conflicts + tallymesh_sync_rejected + tallymesh_sync_paused > 0
        labels: { severity: warning }
        annotations:
          summary: "Changes of the synchronisation {{ $labels.name }} at {{ $labels.instance }} wait for a person"
          description: Run `tally sync status` with its file.
      - alert: TallymeshAuditLogFailing
        expr: tallymesh_audit_log_failing > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot write its audit log, and refuses encrypted fields and exports"
          description: Run `tally shell -c why`.
      - alert: TallymeshSyncUnverified
        expr: tallymesh_sync_unverified > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} tables of the synchronisation {{ $labels.name }} at {{ $labels.instance }} may differ from the chain"
          description: Run `tally sync status` with its file.
      - alert: TallymeshComparisonFailed
        expr: tallymesh_reconcile_compared == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} could not compare {{ $labels.name }} of {{ $labels.account }}"
          description: Open Discrepancies in its console.
      - alert: TallymeshComparisonOverdue
        expr: time() - tallymesh_reconcile_started_seconds > 2 * 86400 # longer, if yours do not run daily
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.name }} of {{ $labels.account }} at {{ $labels.instance }} was not compared for two days"
          description: Run `systemctl status 'tally-reconcile@*'` on its host.
      - alert: TallymeshLocalDataDiffers
        expr: tallymesh_reconcile_differences > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} found {{ $value }} rows of {{ $labels.name }} ({{ $labels.account }}) that differ"
          description: Run `tally reconcile` to see them.
