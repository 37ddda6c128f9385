# Run with: promtool test rules alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  # Each rule fires for /bad and for nothing else.
  - interval: 1m
    input_series:
      - {series: 'up{job="p2p-sync",folder="/bad"}', values: 0x70}
      - {series: 'up{job="p2p-sync",folder="/good"}', values: 1 0 0 1x67}
      - {series: 'p2psync_folder_state{folder="/bad",state="failed"}', values: 1x70}
      - {series: 'p2psync_folder_state{folder="/good",state="failed"}', values: 0x70}
      - {series: 'p2psync_folder_state{folder="/good",state="in_sync"}', values: 1x70}
      - {series: 'p2psync_disk_free_bytes{folder="/bad",disk="state"}', values: 5x70}
      - {series: 'p2psync_disk_reserved_bytes{folder="/bad",disk="state"}', values: 10x70}
      - {series: 'p2psync_disk_free_bytes{folder="/good",disk="state"}', values: 50x70}
      - {series: 'p2psync_disk_reserved_bytes{folder="/good",disk="state"}', values: 10x70}
      - {series: 'p2psync_folder_needed_items{folder="/bad"}', values: 1x70}
      - {series: 'p2psync_received_bytes_total{folder="/bad"}', values: 9x70}
      # One large download.
      - {series: 'p2psync_folder_needed_items{folder="/good"}', values: 1x70}
      - {series: 'p2psync_received_bytes_total{folder="/good"}', values: 0+1000x70}
      - {series: 'p2psync_peers{folder="/bad"}', values: 1x70}
      - {series: 'p2psync_peers_connected{folder="/bad"}', values: 0x70}
      # Not shared yet.
      - {series: 'p2psync_peers{folder="/good"}', values: 0x70}
      - {series: 'p2psync_peers_connected{folder="/good"}', values: 0x70}
      # The test's clock starts at 0.
      - {series: 'p2psync_peer_last_seen_timestamp_seconds{folder="/bad"}', values: -700000x70}
      - {series: 'p2psync_peer_last_seen_timestamp_seconds{folder="/good"}', values: -300000x70}
      - {series: 'p2psync_relay_up{folder="/bad"}', values: 0x70}
      - {series: 'p2psync_relay_up{folder="/good"}', values: 1x70}
      - {series: 'p2psync_warnings{folder="/bad",code="MASS_CHANGES"}', values: 1x70}
      - {series: 'p2psync_warnings{folder="/good",code="LONE_OWNER"}', values: 1x70}
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: count by (alertname, folder) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="P2pSyncDown",folder="/bad"}', value: 1}
          - {labels: '{alertname="P2pSyncFolderFailed",folder="/bad"}', value: 1}
          - {labels: '{alertname="P2pSyncDiskFull",folder="/bad"}', value: 1}
          - {labels: '{alertname="P2pSyncStalled",folder="/bad"}', value: 1}
          - {labels: '{alertname="P2pSyncCutOff",folder="/bad"}', value: 1}
          - {labels: '{alertname="P2pSyncDeviceAbsent",folder="/bad"}', value: 1}
          - {labels: '{alertname="P2pSyncRelayDown",folder="/bad"}', value: 1}
          - {labels: '{alertname="P2pSyncNeedsAttention",folder="/bad"}', value: 1}
