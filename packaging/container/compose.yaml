# Load the image and create the directories "state" and "sync" next to this file; see docs/install.md. Then:
#   P2P_SYNC_JOIN=TICKET docker compose up -d
services:
  p2p-sync:
    image: localhost/p2p-sync:@VERSION@
    pull_policy: never
    restart: unless-stopped
    stop_grace_period: 45s
    # The owner of both directories, as printed by `id -u` and `id -g`.
    user: "1000:1000"
    # mDNS needs the host's network, and tickets need its addresses.
    network_mode: host
    environment:
      P2P_SYNC_JOIN: ${P2P_SYNC_JOIN:-}
      # P2P_SYNC_DAEMON__NAME: nas
    volumes:
      # A missing directory is an error. Docker would otherwise create it, empty and owned by root.
      - {type: bind, source: ./state, target: /state, bind: {create_host_path: false}}
      - {type: bind, source: ./sync, target: /sync, bind: {create_host_path: false}}
    read_only: true
    tmpfs: ["/tmp:mode=1777"]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
