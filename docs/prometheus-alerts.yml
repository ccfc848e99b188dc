# Alert rules for Prometheus 2 (they pass `promtool check rules`).
# Each description gives the remedy, and `manual` names the page under docs/ that says more.
groups:
  - name: shoal
    rules:
      - alert: ShoalServerDown
        expr: up{job=~"shoal.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "Start it again. Meanwhile: shoal status; shoal why SERVER"
          manual: "admin/troubleshooting.md#health-codes"

      - alert: ShoalReadOnly
        expr: shoal_metaserver_writable == 0 unless shoal_metaserver_primary == 0
        labels: {severity: critical}
        annotations:
          summary: "The metaserver can't write its metadata"
          description: "Free space on its disk, or replace the disk and restart it: shoal health READ_ONLY"
          manual: "admin/troubleshooting.md#health-codes"

      - alert: ShoalNoTakeOver
        expr: shoal_metaserver_members_in_sync < shoal_metaserver_members or shoal_metaserver_etcd_answers == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A standby metaserver could not take over"
          description: "Start or replace the metaserver or etcd that is down: shoal meta standby status"
          manual: "admin/standbys.md"

      - alert: ShoalMetadataDamaged
        expr: shoal_metaserver_metadata_damaged_files > 0
        labels: {severity: critical}
        annotations:
          summary: "Parts of the metadata can't be read"
          description: "Repair them while there is a backup that is new enough: shoal health METADATA_DAMAGED"
          manual: "admin/backup.md#repair-damaged-metadata"

      - alert: ShoalNoBackup
        # The last part is for a primary with no backup of either kind. A standby reports no inodes.
        expr: >
          shoal_metaserver_backup_failed == 1
          or time() - (shoal_metaserver_backup_timestamp_seconds > 0) > 86400
          or time() - (shoal_metaserver_cluster_backup_timestamp_seconds > 0) > 3600
          or (shoal_metaserver_inodes > 0
              unless shoal_metaserver_backup_timestamp_seconds > 0
              unless shoal_metaserver_cluster_backup_timestamp_seconds > 0)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The metadata is not backed up"
          description: "Remove the cause that shoal health names. For a backup now: shoal meta backup --to-cluster"
          manual: "admin/backup.md"

      - alert: ShoalDataLost
        expr: shoal_metaserver_data_lost == 1
        labels: {severity: critical}
        annotations:
          summary: "Some chunks have no good copy, or too few parts"
          description: "Bring back every disk and server, or restore the files that shoal fsck names"
          manual: "admin/troubleshooting.md#health-codes"

      - alert: ShoalChunkserverAway
        expr: shoal_metaserver_servers{state="dead"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} chunkservers are away"
          description: "Start them, or remove those that are gone for good: shoal health"
          manual: "admin/troubleshooting.md#health-codes"

      - alert: ShoalCopiesMissing
        expr: shoal_metaserver_repair_chunks > 0 and deriv(shoal_metaserver_repair_chunks[30m]) >= 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} chunks are short of copies or parts, and do not get fewer"
          description: "Start or add a chunkserver, or free some space: shoal health CHUNKS_SHORT"
          manual: "admin/troubleshooting.md#health-codes"

      - alert: ShoalPolicyStuck
        expr: shoal_metaserver_policy_waiting_chunks{reason=~"failed|no_room|too_few_machines"} > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} chunks can't follow their storage policy: {{ $labels.reason }}"
          description: "Add what is lacking, or change the policy: shoal policy show"
          manual: "admin/troubleshooting.md#health-codes"

      - alert: ShoalPolicyPaused
        expr: shoal_metaserver_policy_paused == 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "Storage policies have been paused for a day"
          description: "Cold data keeps all its copies until: shoal policy resume"
          manual: "admin/policies.md"

      - alert: ShoalNearlyFull
        expr: shoal_metaserver_filled_bytes > 0.9 * shoal_metaserver_capacity_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 90 % of the space is in use"
          description: "Add a chunkserver, or delete files and the snapshots or trash that keep them: shoal df"
          manual: "admin/servers.md"

      - alert: ShoalDiskLies
        expr: increase(shoal_chunkserver_corrupt_blocks_total[1h]) > 0 or increase(shoal_metaserver_differing_chunks_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Stored data was found damaged at {{ $labels.instance }}"
          description: "Shoal repairs it. Replace the disk if this recurs: shoal events --kind replica-bad"
          manual: "admin/servers.md#replace-a-disk"

      - alert: ShoalDiskFailed
        expr: shoal_chunkserver_disk_failed == 1
        labels: {severity: warning}
        annotations:
          summary: "A data directory of {{ $labels.instance }} has failed"
          description: "Mount or replace the disk, but keep it while data is missing: shoal health DISK_FAILED"
          manual: "admin/servers.md#replace-a-disk"

      - alert: ShoalDiskHung
        expr: shoal_chunkserver_disk_stalled_seconds > 30
        labels: {severity: warning}
        annotations:
          summary: "A disk of {{ $labels.instance }} does not answer"
          description: "Read that machine's kernel log: shoal health DISK_HUNG"
          manual: "admin/servers.md#a-disk-that-hangs"

      - alert: ShoalNotScrubbed
        expr: time() - (shoal_chunkserver_scrub_last_pass_timestamp_seconds > 0) > 30 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not read all its copies for 30 days"
          description: "Raise its scrub-rate, or run: shoal scrub"
          manual: "admin/monitoring.md#scrubbing"

      - alert: ShoalQuotaNear
        expr: shoal_metaserver_quota_used_bytes > 0.9 * shoal_metaserver_quota_max_bytes or shoal_metaserver_quota_used_files > 0.9 * shoal_metaserver_quota_max_files
        for: 10m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.path }} has used 90 % of its quota"
          description: "Delete files there, or raise the limit: shoal quota show"
          manual: "use/quotas.md#at-the-limit"

      - alert: ShoalOwnerQuotaNear
        expr: shoal_metaserver_quota_owners_near_limit == 1
        for: 10m
        labels: {severity: info}
        annotations:
          summary: "A user or group in {{ $labels.path }} has used 90 % of a limit"
          description: "See who: shoal health OWNER_QUOTA_NEAR"
          manual: "use/quotas.md#users-and-groups"

      - alert: ShoalSlowMetadata
        expr: histogram_quantile(0.99, sum by (le) (rate(shoal_metaserver_call_seconds_bucket{method=~"LOOKUP|GET_ATTR|CREATE|OPEN"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One in a hundred operations on files takes over half a second"
          description: "Find the busy client with shoal top, or give the metaserver a faster disk or more memory"
          manual: "admin/troubleshooting.md#slow-calls"

      - alert: ShoalChangesNotRedone
        expr: increase(shoal_metaserver_handed_in_failed_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "After a power cut some changes could not be made again as they were"
          description: "Check those files, and repeat the changes: shoal events --kind hand-in-failed"
          manual: "reference/durability.md#crashes-and-power-cuts"
