# Example alert rules for p2p-sync. They expect a scrape job named p2p-sync.
groups:
  - name: p2p-sync
    rules:
      - alert: P2pSyncDown
        expr: up{job="p2p-sync"} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "p2p-sync on {{ $labels.instance }} does not answer"

      - alert: P2pSyncFolderFailed
        expr: p2psync_folder_state{state=~"failed|removed"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.folder }} is not syncing ({{ $labels.state }}); run syncctl doctor"

      - alert: P2pSyncDiskFull
        expr: p2psync_disk_free_bytes <= p2psync_disk_reserved_bytes
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.disk }} disk of {{ $labels.folder }} is full"

      - alert: P2pSyncStalled
        expr: p2psync_folder_needed_items > 0 and changes(p2psync_folder_needed_items[30m]) == 0 and increase(p2psync_received_bytes_total[30m]) == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.folder }} is out of date and makes no progress"

      - alert: P2pSyncCutOff
        expr: p2psync_peers_connected == 0 and p2psync_peers > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.folder }} is connected to no other device"

      - alert: P2pSyncDeviceAbsent
        expr: time() - p2psync_peer_last_seen_timestamp_seconds > 7 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} has not connected for a week"

      - alert: P2pSyncRelayDown
        expr: p2psync_relay_up == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The relay {{ $labels.relay }} is down"

      # Every other status warning, except those that are only advice.
      - alert: P2pSyncNeedsAttention
        expr: p2psync_warnings{code!~"ALL_PEERS_OFFLINE|DEVICE_ABSENT|RELAY_DOWN|FOLDER_PUT_BACK|FOLDER_RESET|FOLDER_SHARED|LONE_OWNER|RECOVERY_UNREAD"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.folder }} reports {{ $labels.code }}; run syncctl doctor"
