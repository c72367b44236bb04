# Alert rules for Prometheus (rule_files). Each description gives a remedy. "critical" alerts need immediate action.
groups:
  - name: edgenode
    rules:
      # Independent of the job name: any target that exported this metric in the last day is a node.
      - alert: EdgenodeDown
        expr: up == 0 and on (job, instance) last_over_time(edgenode_uptime_seconds[1d])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is down"
          description: Container clients fall back to the registries; go fails. Check the machine, then run journalctl -u edgenode.
      - alert: EdgenodeNotReady
        expr: edgenode_ready == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: Run edgenode status for the reason.
      # The codes are in docs/reference/problems.md. Those that are excluded here have a rule of their own.
      - alert: EdgenodeProblem
        expr: >-
          sum by (job, instance, code) (edgenode_problem{severity=~"error|critical",
          code!~"store_not_writable|tls_certificate_expired|rollout_failed|webhook_failing|webhook_queue_full",
          code!~"hosted_content_missing|hosted_content_unavailable|hosted_log_unwritable",
          code!~"hosted_space_without_retention|hosted_space_without_expiry|hosted_space_despite_retention",
          code!~"standalone|standalone_join_failed|standalone_wrong_key|node_key_shared|peer_key_shared"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has the problem {{ $labels.code }}"
          description: Run edgenode status for the details and the remedy.
      - alert: EdgenodeKeepsNothing
        expr: edgenode_store_writable == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not caching new content"
          description: The disk is full, read-only or losing writes. Run edgenode doctor for the cause and see docs/monitoring.md.
      - alert: EdgenodeDiskFull
        expr: edgenode_disk_free_bytes < 512 * 1024 * 1024
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B left on its disk"
          description: >-
            Other data or pinned content fills the disk, so eviction cannot free enough space. Free space outside the store, lower
            store.capacity, or run edgenode unpin.
      - alert: EdgenodeStoreTooFull
        expr: edgenode_store_bytes / edgenode_store_capacity_bytes > 0.97 and edgenode_store_capacity_bytes > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The store of {{ $labels.instance }} has been full for an hour"
          description: Too much content is pinned, or the store is too small. Review edgenode pins, or raise store.capacity.
      - alert: EdgenodeNoSpaceForDeltas
        expr: increase(edgenode_layers_whole_total{reason="no_space"}[1d]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} transfers whole layers for lack of disk space"
          description: This node or its parent has no room for temporary files. Enlarge the disk, or delete or unpin content.
      - alert: EdgenodeDiskDamaged
        expr: increase(edgenode_store_damaged_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} returned corrupt data"
          description: >-
            The corrupt data was not served. Cached content needs no action, and replicated content is repaired from a peer. Run
            edgenode alarms for the hosted tags and queued pushes that need a new push or a restore. Replace the disk.
      - alert: EdgenodeContentMismatch
        expr: increase(edgenode_mismatches_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "An upstream of {{ $labels.instance }} sent content that failed verification"
          description: >-
            The content was tampered with or republished under the same name. It was not served. See the audit log for
            its name.
      # A node reports the problem only with cluster.strict_expiry, without which the cluster certificate's date has no effect.
      - alert: EdgenodeCertificateEnds
        expr: >-
          edgenode_certificate_expiry_timestamp_seconds{certificate="tls"} - time() < 14 * 86400
          or edgenode_certificate_expiry_timestamp_seconds{certificate="cluster"} - time() < 30 * 86400
          and on (instance) edgenode_problem{code="cluster_certificate_expiring"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: For tls, renew the certificate configured in [tls]. For cluster, copy the root key to a running member.
      - alert: EdgenodeUpstreamAway
        expr: edgenode_upstream_healthy == 0
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $labels.upstream }}"
          description: Cached content is still served. Run edgenode doctor to test each upstream.
      - alert: EdgenodeUnverified
        expr: increase(edgenode_unverified_total[1h]) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has been serving unverified modules for six hours"
          description: The checksum database is unreachable. The modules are verified as soon as it responds.
      - alert: EdgenodeStale
        expr: increase(edgenode_stale_total[1h]) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has been serving stale tags and lists for six hours"
          description: An upstream is unreachable or rejects requests. Run edgenode status to see which one.
      - alert: EdgenodeRegistryLimit
        expr: >-
          edgenode_registry_ratelimit_remaining < 0.1 * edgenode_registry_ratelimit_limit
          or on (instance, registry) increase(edgenode_registry_limited_total[1h]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is at or near the rate limit of {{ $labels.registry }}"
          description: >-
            Configure credentials for the registry, or raise fresh_for. Meanwhile, tags are served from the cache. Docker Hub
            allows 100 anonymous manifest requests per address in six hours.
      - alert: EdgenodeConnectionsRefused
        expr: increase(edgenode_http_connections_refused_total[10m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is refusing connections"
          description: Raise limits.connections, or find the client that keeps so many connections open.
      - alert: EdgenodeAnswersCutOff
        expr: increase(edgenode_http_truncated_total[1h]) > 10
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} truncated {{ $value | humanize }} responses in an hour"
          description: Upstream transfers were interrupted, and no other source had the rest. Check the WAN link and the log.
      - alert: EdgenodeWarmingFailed
        expr: edgenode_warming_failed_files > 0
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} failed to prefetch files of the list {{ $labels.list }} (missing: {{ $value }})"
          description: These files will be unavailable during a WAN outage. Run edgenode status for the last error.

      # Hosted content (docs/hosting/hosting.md)
      - alert: EdgenodeHostedMissing
        expr: edgenode_hosted_missing > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports hosted tags or module versions that no node has (missing: {{ $value }})"
          description: Run edgenode status for the names. Push them again, or run edgenode restore DIR.
      - alert: EdgenodeHostedUnavailable
        expr: edgenode_hosted_unavailable > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach any replica of some hosted content (unavailable: {{ $value }})"
          description: Start or reconnect the other nodes. If they are lost, push the content again or run edgenode restore DIR.
      - alert: EdgenodeHostedUnderReplicated
        expr: edgenode_hosted_under_replicated > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports hosted content with too few replicas (under-replicated: {{ $value }})"
          description: Check that enough nodes are running with the same table, the role private and free space. Run edgenode doctor.
      - alert: EdgenodeHostedUnconfigured
        expr: edgenode_hosted_unconfigured > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} stores hosted content that has no table in its configuration"
          description: Run edgenode status for the names. Restore the table, or delete the content with edgenode rm --yes NAME.
      - alert: EdgenodeHostedHealthUnknown
        expr: edgenode_hosted_health_known == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not counted the replicas of its hosted content"
          description: Missing content is not reported. Check the log for repeated restarts, and run edgenode doctor.
      - alert: EdgenodeHostedLogUnwritable
        expr: edgenode_hosted_log_writable == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write its log of hosted content"
          description: Changes from peers are kept only in memory. Free disk space or repair the disk.
      - alert: EdgenodeFullOfHostedImages
        expr: edgenode_store_full_of_hosted_images == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Hosted images fill the store of {{ $labels.instance }}"
          description: Pushes and deltas fail, or soon will. Run edgenode status for the retention rule to add.
      - alert: EdgenodeWebhookFailing
        expr: edgenode_webhook_failing_seconds > 600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot deliver events to the webhook {{ $labels.webhook }}"
          description: The events are queued and retried. The node's log has the reason.
      - alert: EdgenodeWebhookEventsDropped
        expr: increase(edgenode_webhook_dropped_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} dropped events of the webhook {{ $labels.webhook }}"
          description: The endpoint has missed pushes or deletions. Fix the endpoint, or raise max_queued.

      # The fleet
      - alert: EdgenodeSiteOffline
        expr: max by (site) (edgenode_site_up) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Site {{ $labels.site }} has not reported for an hour
          description: Its link or its nodes are down. If the site is retired, run edgenode site remove or edgenode fleet forget.
      - alert: EdgenodeSiteProblem
        expr: >-
          max by (site, code) (edgenode_site_problem{severity=~"error|critical|fatal",
          code!~"node_cloned|clock_ahead|clock_behind|rollout_failed",
          code!~"deltas_lack_space|deltas_lack_memory|deltas_lack_encoder|deltas_lack_base|deltas_queue_full|deltas_failed"})
          unless on (site) edgenode_site_up == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Site {{ $labels.site }} has the problem {{ $labels.code }}
          description: edgenode fleet shows the details and the remedy.
      - alert: EdgenodeSiteAlarm
        expr: max by (site, code) (edgenode_site_problem{severity="event"})
        labels: {severity: warning}
        annotations:
          summary: Site {{ $labels.site }} has raised the alarm {{ $labels.code }}
          description: edgenode site alarms shows it, and clears it with --seen.
      - alert: EdgenodeSiteCloned
        expr: max by (site) (edgenode_site_cloned) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Several machines use the key of a node at {{ $labels.site }}
          description: A disk was copied or moved. edgenode fleet shows the remedy.
      - alert: EdgenodeSiteClockSkew
        expr: min by (site) (abs(edgenode_site_clock_skew_seconds) and edgenode_site_up == 1) > 600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: A clock at {{ $labels.site }} is wrong by more than ten minutes
          description: Enable time synchronization there. If all sites are affected, check the head office's clock.
      - alert: EdgenodeRolloutFailed
        expr: max by (rollout) (edgenode_rollout_sites{state="failed"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Rollout {{ $labels.rollout }} has failed at {{ $value }} sites
          description: edgenode rollout status shows each site's reason.
      - alert: EdgenodeRolloutWithoutDeltas
        expr: max by (rollout, reason) (edgenode_rollout_sites_without_deltas) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Rollout {{ $labels.rollout }} reaches {{ $value }} sites without deltas ({{ $labels.reason }})
          description: Whole layers cross their links. edgenode fleet shows the sites and the remedy.
      - alert: EdgenodeRunningImageNotStored
        expr: edgenode_keep_stored_images unless edgenode_keep_stored_images >= edgenode_keep_images
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} may lack an image that is in use"
          description: The site could not restart it while offline. edgenode status shows the reason.

      # Clusters
      - alert: EdgenodeAlone
        expr: edgenode_cluster_alone == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running without its cluster"
          description: A file in cluster/ is corrupt. Restore it from a backup, or rejoin the cluster, then restart the node.
      - alert: EdgenodePeerAway
        # One alert for each peer, however many nodes miss it, and none if its whole site is reported as offline.
        expr: >-
          count by (peer, name, zone) ((edgenode_peer_up == 0) * on (instance, peer) group_left (name, zone) edgenode_peer_info)
          unless on (zone) label_replace(edgenode_site_up == 0, "zone", "$1", "site", "(.*)")
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "Peer {{ $labels.name }} in zone {{ $labels.zone }} has been unreachable for two hours"
          description: The peer is down, or port 4891 between the nodes is blocked. Run edgenode doctor to test connectivity.
      - alert: EdgenodeCopied
        expr: edgenode_peer_shared_keys > 0
        labels: {severity: warning}
        annotations:
          summary: Two machines are running with the same node key
          description: A machine was cloned; edgenode peers shows both addresses. On the clone, stop the node, remove node.key and cluster/, and invite it.
      - alert: EdgenodePeerLies
        expr: >-
          increase(edgenode_peer_lies_total[1h]) * on (instance, peer) group_left (name, zone) edgenode_peer_info > 0
        labels: {severity: critical}
        annotations:
          summary: "Peer {{ $labels.name }} in zone {{ $labels.zone }} sent bad data to {{ $labels.instance }}"
          description: The data was not served. The peer has a failing disk or is compromised; if it is compromised, run edgenode cluster revoke.
      - alert: EdgenodeStrangers
        expr: >-
          increase(edgenode_peer_refused_handshakes_total[1h]) > 10
          or sum by (job, instance) (increase(edgenode_gossip_dropped_datagrams_total{reason=~"strange|forged"}[1h])) > 1000
        labels: {severity: warning}
        annotations:
          summary: "A host that is not a cluster member keeps contacting {{ $labels.instance }}"
          description: See the logs of both nodes for the reason. Invite that node, or close port 4891 to it.
      - alert: EdgenodeCannotSend
        expr: increase(edgenode_gossip_send_failures_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot send to other nodes"
          description: A route is missing, or a firewall blocks the traffic. Run edgenode doctor to test connectivity.
