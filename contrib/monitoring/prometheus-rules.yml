# Alert rules for Prometheus; see etcpve-statistics(7).
#
# Each cluster is one scrape job, whose name begins with "etcpve". Every node answers for the
# whole cluster, so the rules drop the label "instance", and a fault is one alert.
#
# A rule stays quiet while "etcpve health" lists its problem as silenced. The ID of a problem is
# CONDITION/NODE-OR-VMID/STORAGE/OBJECT, without the parts that it lacks.
groups:
  - name: etcpve-cluster
    rules:
      - alert: EtcpveUnreachable
        expr: max by (job) (up{job=~"etcpve.*"}) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} answers Prometheus"
          description: "No other alert can fire for this cluster. Prometheus's page of targets has the error."

      - alert: EtcpveMetricsIncomplete
        expr: max by (job, collector) (etcpve_collector_success) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The metrics of {{ $labels.collector }} are missing"
          description: "Alerts that need them cannot fire. Find the cause with: journalctl -u 'pveagent*' -g 'metrics are incomplete'"

      - alert: EtcpveQuorumLost
        expr: etcpve_quorate == 0 unless on (job, instance) etcpve_problem{condition="quorum-lost", silenced="1"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.instance }} has no quorum"
          description: "It cannot start guests or save files. Run 'pvecm status' there."

      # A node without quorum cannot tell which side has failed, so it is not asked.
      - alert: EtcpveNodeDown
        expr: |
          max by (job, id) (pve_up{id=~"node/.+"} and on (job, instance) etcpve_quorate == 1) == 0
            unless on (job, id) label_replace(etcpve_problem{condition="node-offline", silenced="1"}, "id", "node/$1", "node", "(.+)")
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.id }} is offline"
          description: "Check its power and network. If it is lost, see etcpve-troubleshooting(7)."

      - alert: EtcpveWitnessDown
        expr: |
          max by (job, id) (pve_qdevice_up) == 0
            unless on (job) etcpve_problem{condition="node-offline", silenced="1", node=""}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The witness (QDevice) of {{ $labels.id }} does not answer"
          description: "The loss of a node may now cost the cluster its quorum."

      - alert: EtcpveNodeTooHot
        expr: |
          max by (job, id, sensor) (pve_node_temperature_celsius >= pve_node_temperature_limit_celsius)
            unless on (job, id, sensor) label_replace(label_replace(etcpve_problem{condition="overheating", silenced="1"},
              "sensor", "$1", "id", "[^/]+/[^/]+/(.+)"), "id", "node/$1", "node", "(.+)")
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.sensor }} of {{ $labels.id }} has reached its limit, at {{ $value }} °C"
          description: "Check the fans, the air flow and the room temperature."

      # This passes on the rest of "etcpve health": HA, Ceph, disks, ZFS, certificates, failed jobs and more.
      # It leaves out the conditions that have a rule of their own in this file.
      - alert: EtcpveProblem
        expr: |
          max by (job, id, condition, node, severity) (
            label_replace(
              etcpve_problem{severity=~"error|warning", silenced="0",
                condition!~"node-offline|quorum-lost|overheating|storage-full|storage-inactive|replication-failed"},
              "severity", "critical", "severity", "error"))
        for: 2m
        annotations:
          summary: "The cluster has the problem {{ $labels.id }}"
          description: "'etcpve health' describes it, and says what to do."

  - name: etcpve-guests
    rules:
      - alert: EtcpveGuestDown
        expr: |
          max by (job, id, name) (pve_guest_info{template="0"} unless on (job, node) etcpve_problem{condition="node-offline", silenced="1"})
            and on (job, id) max by (job, id) (pve_onboot_status) == 1
            and on (job, id) max by (job, id) (pve_up) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.id }} ({{ $labels.name }}) has onboot set, and is not running"

      - record: etcpve:storage_unavailable:node
        expr: |
          max by (job, id, node, storage) (pve_storage_info)
            and on (job, id) max by (job, id) (pve_up) == 0
            and on (job, node) label_replace(pve_up{id=~"node/.+"} == 1, "node", "$1", "id", "node/(.+)")
            unless on (job, node, storage) label_replace(etcpve_problem{condition="storage-inactive", silenced="1"}, "storage", "$1", "id", ".+/(.+)")
            unless on (job, storage) label_replace(etcpve_problem{condition="storage-inactive", silenced="1", node=""}, "storage", "$1", "id", ".+/(.+)")

      # A shared storage that no node reaches is one alert, without the label "node".
      - record: etcpve:storage_unavailable:cluster
        expr: |
          max by (job, storage) (etcpve:storage_unavailable:node and on (job, id) pve_storage_shared == 1)
            unless on (job, storage) (pve_storage_info and on (job, instance, id) pve_up == 1)

      - alert: EtcpveStorageUnavailable
        expr: etcpve:storage_unavailable:cluster or on (job, storage) etcpve:storage_unavailable:node
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Storage {{ $labels.storage }} is not available{{ with $labels.node }} on node {{ . }}{{ end }}"
          description: "Check its server, network or disk."

      # A shared storage loses the label "node", so it is one alert.
      - alert: EtcpveStorageFull
        expr: |
          max by (job, node, storage) (
            pve_disk_usage_bytes / (pve_disk_size_bytes > 0) * on (job, instance, id) group_left (node, storage) (
              (pve_storage_info and on (job, instance, id) pve_storage_shared == 0)
              or (max without (node) (pve_storage_info) and on (job, instance, id) pve_storage_shared == 1))
          ) > 0.9
            unless on (job, node, storage) label_replace(etcpve_problem{condition="storage-full", silenced="1"}, "storage", "$1", "id", ".+/(.+)")
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Storage {{ $labels.storage }}{{ with $labels.node }} on node {{ . }}{{ end }} is {{ $value | humanizePercentage }} full"
          description: "Free space or enlarge the storage: guests pause when it is full."

      - alert: EtcpveReplicationFailing
        expr: |
          max by (job, id) (pve_replication_failed_syncs) > 0
            unless on (job, id) label_replace(etcpve_problem{condition="replication-failed", silenced="1"}, "id", "$1", "id", ".+/(.+)")
            unless on (job, id) (pve_replication_info
              and on (job, target) label_replace(etcpve_problem{condition="node-offline", silenced="1"}, "target", "node/$1", "node", "(.+)"))
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "Replication job {{ $labels.id }} fails or is overdue"
          description: "Run 'pvesr status' on the guest's node. Until it is repaired, a takeover loses the changes since the last copy."

  - name: etcpve-backups
    rules:
      - alert: EtcpveGuestNotBackedUp
        expr: max by (job, id, name) (pve_guest_info{template="0"}) and on (job, id) pve_not_backed_up_info
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "No backup job covers {{ $labels.id }} ({{ $labels.name }})"

      # The age is +Inf until a guest's first backup, for which "for" leaves a night.
      - alert: EtcpveBackupTooOld
        expr: min by (job, id) (etcpve_guest_backup_age_seconds) > 7 * 86400 unless on (job, id) pve_not_backed_up_info
        for: 1d
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.id }} has no good backup of the last 7 days"
          description: "Read the result of its job in /etc/pve/.status/jobs.cfg."

      # The remaining rules are about guests that have had a verification or an off-site copy.
      # Remove "< +Inf" to demand one of every guest.
      #
      # An age becomes +Inf when the last such backup is pruned, so these two series remember its time
      # for as long as a job backs the guest up. They outlast a gap in the scrapes of up to three days.
      - record: etcpve:guest_backup_verification:timestamp_seconds
        expr: |
          time() - min by (job, id) (etcpve_guest_backup_verification_age_seconds < +Inf)
          or (last_over_time(etcpve:guest_backup_verification:timestamp_seconds[3d])
            and on (job, id) etcpve_guest_backup_verification_age_seconds
            unless on (job, id) pve_not_backed_up_info)

      - record: etcpve:guest_offsite_copy:timestamp_seconds
        expr: |
          time() - min by (job, id) (etcpve_guest_offsite_copy_age_seconds < +Inf)
          or (last_over_time(etcpve:guest_offsite_copy:timestamp_seconds[3d])
            and on (job, id) etcpve_guest_offsite_copy_age_seconds
            unless on (job, id) pve_not_backed_up_info)

      - alert: EtcpveVerificationTooOld
        expr: time() - etcpve:guest_backup_verification:timestamp_seconds > 40 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A backup of {{ $labels.id }} was last verified {{ $value | humanizeDuration }} ago"

      - alert: EtcpveOffSiteCopyTooOld
        expr: time() - etcpve:guest_offsite_copy:timestamp_seconds > 8 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The last off-site copy of {{ $labels.id }} was made {{ $value | humanizeDuration }} ago"
