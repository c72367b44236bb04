#cloud-config
# Makes a machine with docker a site of its own at its first boot (docs/fleet/sites.md). Replace the words in capitals.
write_files:
  # The token of: edgenode site add 'shop-*' --imaging
  - path: /etc/edgenode/join.token
    permissions: "0600"
    content: SITE_TOKEN
  # The public key that must have signed an upgrade of edgenode. Leave it and its service out to upgrade by other means.
  - path: /etc/edgenode/upgrade.pub
    permissions: "0644"
    encoding: b64
    content: UPGRADE_KEY_IN_BASE64
  # Every step can be repeated, so the unit retries until all have succeeded, also after a power cut or with the link down.
  - path: /usr/local/sbin/edgenode-enroll
    permissions: "0755"
    content: |
      #!/bin/sh
      set -eu
      if [ "$(dpkg-query -W -f '${db:Status-Status}' edgenode 2>/dev/null)" != installed ]; then
          curl -fsS --connect-timeout 30 --speed-limit 100 --speed-time 60 -o /var/cache/edgenode.deb 'PACKAGE_URL'
          echo 'PACKAGE_SHA256  /var/cache/edgenode.deb' | sha256sum --check --quiet
          export DEBIAN_FRONTEND=noninteractive
          dpkg --configure --pending
          apt-get update || true
          apt-get install -y --reinstall /var/cache/edgenode.deb
          rm /var/cache/edgenode.deb
      fi
      edgenode join - </etc/edgenode/join.token
      systemctl enable --now edgenode-run@edgenode
      edgenode client-config docker --into /
      rm /etc/edgenode/join.token
  - path: /etc/systemd/system/edgenode-enroll.service
    content: |
      [Unit]
      Description=Install edgenode and enroll this machine
      ConditionPathExists=/etc/edgenode/join.token
      StartLimitIntervalSec=0

      [Service]
      ExecStart=/usr/local/sbin/edgenode-enroll
      Restart=on-failure
      RestartSec=15

      [Install]
      WantedBy=multi-user.target
runcmd:
  - systemctl enable --now --no-block edgenode-enroll
