# Alert rules for Prometheus 2 (they pass `promtool check rules`). admin/troubleshooting.md says what to do when one fires.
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

      - alert: ShoalReadOnly
        expr: shoal_metaserver_writable == 0 unless shoal_metaserver_primary == 0
        labels: {severity: critical}
        annotations:
          summary: "The metaserver can't write its metadata"
          description: "Everything can be read, nothing written. Look at its disk, then start it again: shoal health READ_ONLY"

      - alert: ShoalNoTakeOver
        expr: shoal_metaserver_members_in_sync < shoal_metaserver_members or shoal_metaserver_etcd_answers == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A standby metaserver could not take over"
          description: "shoal meta standby status says why"

      - alert: ShoalMetadataDamaged
        expr: shoal_metaserver_metadata_damaged_files > 0
        labels: {severity: critical}
        annotations:
          summary: "Parts of the metadata can't be read"
          description: "Repair them while there is a backup that is new enough: shoal health METADATA_DAMAGED"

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
          description: "shoal health says why"

      - alert: ShoalDataLost
        expr: shoal_metaserver_data_lost == 1
        labels: {severity: critical}
        annotations:
          summary: "Some chunks have no good copy, or too few parts"
          description: "shoal fsck names the files; shoal why PATH says what happened"

      - alert: ShoalChunkserverAway
        expr: shoal_metaserver_servers{state="dead"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} chunkservers are away"
          description: "Their chunks are being copied elsewhere: shoal status; shoal servers"

      - alert: ShoalCopiesMissing
        expr: shoal_metaserver_repair_chunks > 0 and deriv(shoal_metaserver_repair_chunks[30m]) >= 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} chunks are short of copies or parts, and do not get fewer"
          description: "There may be too few servers with room: shoal health; shoal servers"

      - alert: ShoalPolicyStuck
        expr: shoal_metaserver_policy_waiting_chunks{reason=~"failed|no_room|old_servers|too_few_machines"} > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} chunks can't follow their storage policy: {{ $labels.reason }}"
          description: "shoal policy show says what to do"

      - alert: ShoalPolicyPaused
        expr: shoal_metaserver_policy_paused == 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "Storage policies have been paused for a day"
          description: "Cold data keeps all its copies until: shoal policy resume"

      - alert: ShoalOldClientsThaw
        expr: shoal_metaserver_thawing_clients > 0 and increase(shoal_metaserver_thaws_total[1h]) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} old clients turn the coded chunks that they read into copies"
          description: "Upgrade them; to list them: shoal health POLICY_OLD_CLIENTS"

      - alert: ShoalNearlyFull
        expr: shoal_metaserver_filled_bytes > 0.9 * shoal_metaserver_capacity_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 90 % of the space is in use"
          description: "Add a chunkserver, or delete files and the snapshots or trash that keep them: shoal df"

      - alert: ShoalDiskLies
        expr: increase(shoal_chunkserver_corrupt_blocks_total[1h]) > 0 or increase(shoal_metaserver_differing_chunks_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Stored data was found damaged at {{ $labels.instance }}"
          description: "It is repaired from other copies. Look at that disk: shoal events --kind replica-bad"

      - alert: ShoalDiskFailed
        expr: shoal_chunkserver_disk_failed == 1
        labels: {severity: warning}
        annotations:
          summary: "A data directory of {{ $labels.instance }} has failed"
          description: "Replace it with an empty one and start the server again: shoal servers"

      - alert: ShoalDiskHung
        expr: shoal_chunkserver_disk_stalled_seconds > 30
        labels: {severity: warning}
        annotations:
          summary: "A disk of {{ $labels.instance }} does not answer"
          description: "Read that machine's kernel log: shoal health DISK_HUNG"

      - alert: ShoalNotScrubbed
        expr: time() - (shoal_chunkserver_scrub_last_pass_timestamp_seconds > 0) > 30 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not read all its copies for 30 days"
          description: "Raise its scrub-rate, or run: shoal scrub"

      - alert: ShoalSlowMetadata
        expr: histogram_quantile(0.99, sum by (le) (rate(shoal_metaserver_call_seconds_bucket{method=~"LOOKUP|GET_ATTR|CREATE|OPEN"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One in a hundred operations on files takes over half a second"
          description: "shoal top shows who does what"

      - alert: ShoalChangesNotRedone
        expr: increase(shoal_metaserver_handed_in_failed_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "After a power cut some changes could not be made again as they were"
          description: "shoal events --kind hand-in-failed"
