# promtool test rules alerts.test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      # a is up for an hour, then down; b is not an edgenode.
      - {series: 'up{job="x", instance="a"}', values: "1x60 0x60"}
      - {series: 'edgenode_uptime_seconds{job="x", instance="a"}', values: "0+60x60"}
      - {series: 'up{job="x", instance="b"}', values: "0x120"}
    alert_rule_test:
      - {alertname: EdgenodeDown, eval_time: 30m}
      - alertname: EdgenodeDown
        eval_time: 70m
        exp_alerts:
          - exp_labels: {severity: critical, job: x, instance: a}
            exp_annotations:
              summary: a is down
              description: Container clients fall back to the registries; go fails. Check the machine, then run journalctl -u edgenode.

  - interval: 1m
    input_series:
      - {series: 'edgenode_certificate_expiry_timestamp_seconds{instance="a", certificate="tls"}', values: "864000x120"}
      # Expires in 20 days: above the threshold for tls, below the threshold for cluster.
      - {series: 'edgenode_certificate_expiry_timestamp_seconds{instance="b", certificate="tls"}', values: "1728000x120"}
      - {series: 'edgenode_certificate_expiry_timestamp_seconds{instance="b", certificate="cluster"}', values: "1728000x120"}
      - {series: 'edgenode_problem{instance="b", code="cluster_certificate_expiring", severity="warning"}', values: "1x120"}
      # Without cluster.strict_expiry, the node reports no problem.
      - {series: 'edgenode_certificate_expiry_timestamp_seconds{instance="c", certificate="cluster"}', values: "1728000x120"}
    alert_rule_test:
      - alertname: EdgenodeCertificateEnds
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, certificate: tls}
            exp_annotations:
              summary: The tls certificate of a expires in 9d 22h 0m 0s
              description: For tls, renew the certificate configured in [tls]. For cluster, copy the root key to a running member.
          - exp_labels: {severity: warning, instance: b, certificate: cluster}
            exp_annotations:
              summary: The cluster certificate of b expires in 19d 22h 0m 0s
              description: For tls, renew the certificate configured in [tls]. For cluster, copy the root key to a running member.

  - interval: 1m
    input_series:
      - {series: 'edgenode_peer_up{instance="a", peer="k1"}', values: "0x200"}
      - {series: 'edgenode_peer_up{instance="a", peer="k2"}', values: "1x200"}
      - {series: 'edgenode_peer_info{instance="a", peer="k1", name="till-3", zone="oslo"}', values: "1x200"}
      - {series: 'edgenode_peer_info{instance="a", peer="k2", name="till-2", zone="oslo"}', values: "1x200"}
      - {series: 'edgenode_peer_up{instance="b", peer="k1"}', values: "0x200"}
      - {series: 'edgenode_peer_info{instance="b", peer="k1", name="till-3", zone="oslo"}', values: "1x200"}
      - {series: 'edgenode_peer_up{instance="a", peer="k3"}', values: "0x200"}
      - {series: 'edgenode_peer_info{instance="a", peer="k3", name="till-9", zone="bergen"}', values: "1x200"}
      - {series: 'edgenode_site_up{instance="a", site="bergen"}', values: "0x200"}
      - {series: 'edgenode_site_up{instance="a", site="oslo"}', values: "1x200"}
      - {series: 'edgenode_site_cloned{instance="a", site="oslo"}', values: "1x200"}
      - {series: 'edgenode_site_cloned{instance="a", site="bergen"}', values: "0x200"}
      - {series: 'edgenode_site_clock_skew_seconds{instance="a", site="oslo"}', values: "-3600x200"}
      - {series: 'edgenode_site_clock_skew_seconds{instance="a", site="bergen"}', values: "3600x200"}
      - {series: 'edgenode_rollout_sites{instance="a", rollout="till", state="failed"}', values: "2x200"}
      - {series: 'edgenode_keep_stored_images{instance="a"}', values: "3x200"}
      - {series: 'edgenode_keep_images{instance="a"}', values: "3x200"}
      - {series: 'edgenode_keep_stored_images{instance="b"}', values: "0x200"}
      - {series: 'edgenode_peer_lies_total{instance="a", peer="k1"}', values: "0x100 1x100"}
      - {series: 'edgenode_peer_lies_total{instance="a", peer="k2"}', values: "3x200"}
    alert_rule_test:
      - alertname: EdgenodeSiteOffline
        eval_time: 3h
        exp_alerts:
          - exp_labels: {severity: warning, site: bergen}
            exp_annotations:
              summary: Site bergen has not reported for an hour
              description: Its link or its nodes are down. If the site is retired, run edgenode site remove or edgenode fleet forget.
      - alertname: EdgenodeSiteCloned
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, site: oslo}
            exp_annotations:
              summary: Several machines use the key of a node at oslo
              description: A disk was copied or moved. edgenode fleet shows the remedy.
      - alertname: EdgenodeSiteClockSkew
        eval_time: 3h
        exp_alerts:
          - exp_labels: {severity: warning, site: oslo}
            exp_annotations:
              summary: A clock at oslo is wrong by more than ten minutes
              description: Enable time synchronization there. If all sites are affected, check the head office's clock.
      - alertname: EdgenodeRolloutFailed
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, rollout: till}
            exp_annotations:
              summary: Rollout till has failed at 2 sites
              description: edgenode rollout status shows each site's reason.
      - alertname: EdgenodeRunningImageNotStored
        eval_time: 3h
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: b may lack an image that is in use
              description: The site could not restart it while offline. edgenode status shows the reason.
      - {alertname: EdgenodePeerAway, eval_time: 1h}
      - alertname: EdgenodePeerAway
        eval_time: 3h
        exp_alerts:
          - exp_labels: {severity: warning, peer: k1, name: till-3, zone: oslo}
            exp_annotations:
              summary: Peer till-3 in zone oslo has been unreachable for two hours
              description: The peer is down, or port 4891 between the nodes is blocked. Run edgenode doctor to test connectivity.
      - alertname: EdgenodePeerLies
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, peer: k1, name: till-3, zone: oslo}
            exp_annotations:
              summary: Peer till-3 in zone oslo sent bad data to a
              description: The data was not served. The peer has a failing disk or is compromised; if it is compromised, run edgenode cluster revoke.

  - interval: 1m
    input_series:
      # A node with unlimited capacity reports 0, so the expression divides by zero.
      - {series: 'edgenode_store_bytes{instance="a"}', values: "990x120"}
      - {series: 'edgenode_store_capacity_bytes{instance="a"}', values: "0x120"}
      - {series: 'edgenode_store_bytes{instance="b"}', values: "990x120"}
      - {series: 'edgenode_store_capacity_bytes{instance="b"}', values: "1000x120"}
    alert_rule_test:
      - alertname: EdgenodeStoreTooFull
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: The store of b has been full for an hour
              description: Too much content is pinned, or the store is too small. Review edgenode pins, or raise store.capacity.

  - interval: 1m
    input_series:
      # a loses two tags after an hour; b never counts its replicas, and so has no series for missing content.
      - {series: 'edgenode_hosted_missing{instance="a"}', values: "0x60 2x60"}
      - {series: 'edgenode_hosted_health_known{instance="a"}', values: "0 1x120"}
      - {series: 'edgenode_hosted_health_known{instance="b"}', values: "0x120"}
    alert_rule_test:
      - {alertname: EdgenodeHostedMissing, eval_time: 30m}
      - alertname: EdgenodeHostedMissing
        eval_time: 70m
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "a reports hosted tags or module versions that no node has (missing: 2)"
              description: Run edgenode status for the names. Push them again, or run edgenode restore DIR.
      - alertname: EdgenodeHostedHealthUnknown
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: b has not counted the replicas of its hosted content
              description: Missing content is not reported. Check the log for repeated restarts, and run edgenode doctor.

  - interval: 1m
    input_series:
      # Both head office nodes report the same three sites.
      - {series: 'edgenode_rollout_sites_without_deltas{instance="a", rollout="till", reason="no_space"}', values: "3x60"}
      - {series: 'edgenode_rollout_sites_without_deltas{instance="b", rollout="till", reason="no_space"}', values: "3x60"}
      - {series: 'edgenode_store_full_of_hosted_images{instance="a"}', values: "1x60"}
      - {series: 'edgenode_store_full_of_hosted_images{instance="b"}', values: "0x60"}
      - {series: 'edgenode_layers_whole_total{instance="c", reason="no_space"}', values: "0+1x60"}
      - {series: 'edgenode_layers_whole_total{instance="d", reason="no_base"}', values: "0+1x60"}
    alert_rule_test:
      - {alertname: EdgenodeRolloutWithoutDeltas, eval_time: 5m}
      - alertname: EdgenodeRolloutWithoutDeltas
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, rollout: till, reason: no_space}
            exp_annotations:
              summary: Rollout till reaches 3 sites without deltas (no_space)
              description: Whole layers cross their links. edgenode fleet shows the sites and the remedy.
      - alertname: EdgenodeFullOfHostedImages
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: Hosted images fill the store of a
              description: Pushes and deltas fail, or soon will. Run edgenode status for the retention rule to add.
      - alertname: EdgenodeNoSpaceForDeltas
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, instance: c, reason: no_space}
            exp_annotations:
              summary: c transfers whole layers for lack of disk space
              description: This node or its parent has no room for temporary files. Enlarge the disk, or delete or unpin content.

  - interval: 1m
    input_series:
      - {series: 'edgenode_problem{job="x", instance="a", code="restart_pending", severity="error"}', values: "1x60"}
      # A warning, and a problem with a rule of its own.
      - {series: 'edgenode_problem{job="x", instance="a", code="tls_certificate_expiring", severity="warning"}', values: "1x60"}
      - {series: 'edgenode_problem{job="x", instance="a", code="store_not_writable", severity="error"}', values: "1x60"}
      - {series: 'edgenode_site_problem{site="oslo", code="restart_pending", severity="error"}', values: "1x60"}
      - {series: 'edgenode_site_problem{site="oslo", code="cached_content_corrupt", severity="event"}', values: "1x60"}
      - {series: 'edgenode_site_up{site="oslo"}', values: "1x60"}
      # EdgenodeSiteOffline covers this site.
      - {series: 'edgenode_site_problem{site="bergen", code="node_offline", severity="error"}', values: "1x60"}
      - {series: 'edgenode_site_up{site="bergen"}', values: "0x60"}
    alert_rule_test:
      - {alertname: EdgenodeProblem, eval_time: 10m}
      - alertname: EdgenodeProblem
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: x, instance: a, code: restart_pending}
            exp_annotations:
              summary: a has the problem restart_pending
              description: Run edgenode status for the details and the remedy.
      - alertname: EdgenodeSiteProblem
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, site: oslo, code: restart_pending}
            exp_annotations:
              summary: Site oslo has the problem restart_pending
              description: edgenode fleet shows the details and the remedy.
      - alertname: EdgenodeSiteAlarm
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, site: oslo, code: cached_content_corrupt}
            exp_annotations:
              summary: Site oslo has raised the alarm cached_content_corrupt
              description: edgenode site alarms shows it, and clears it with --seen.
