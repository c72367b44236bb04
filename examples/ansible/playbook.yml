# Sets up a head office, enrolls the sites' nodes, and configures their clients. A second run changes nothing.
- name: Install edgenode
  hosts: head_office:nodes
  become: true
  gather_facts: false
  tasks:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ edgenode_package }}"
        dest: /var/cache/edgenode.deb
        mode: "0644"
    # Rollouts upgrade the nodes, and this playbook must not take them back to an earlier version.
    - name: Install the package
      ansible.builtin.command:
        cmd: apt-get install -y /var/cache/edgenode.deb
        creates: /usr/bin/edgenode

- name: Set up the head office
  hosts: head_office
  become: true
  gather_facts: false
  tasks:
    - name: Store the tokens of CI and of the administrators
      ansible.builtin.copy:
        content: "{{ item.value }}"
        dest: "/root/edgenode-{{ item.key }}.token"
        mode: "0600"
      loop: "{{ {'ci': vault_ci_token, 'admin': vault_admin_token} | dict2items }}"
      no_log: true
    - name: Run setup
      ansible.builtin.command:
        cmd: >-
          edgenode setup --converge --json --name {{ head_office_name | quote }} --port 443 --site-scope rollouts
          --token-file /root/edgenode-ci.token --admin-token-file /root/edgenode-admin.token
      register: result
      changed_when: result.rc == 0 and (result.stdout | from_json).changed
    - name: Store the settings of all sites
      ansible.builtin.command:
        cmd: edgenode site config --all --file - --json
        stdin: "{{ lookup('ansible.builtin.file', 'all-sites.toml') }}"
      register: result
      changed_when: result.rc == 0 and (result.stdout | from_json).changed

- name: Enroll the nodes
  hosts: nodes
  become: true
  gather_facts: false
  tasks:
    # The same secret gives the same token in every run.
    - name: Add the site
      delegate_to: "{{ groups.head_office[0] }}"
      ansible.builtin.command:
        cmd: >-
          edgenode site add {{ site | quote }} --if-missing --token-file - --json
          {% for label in labels | default([]) %}--label {{ label | quote }} {% endfor %}
        stdin: "{{ vault_site_secrets[site] }}"
      register: added
      changed_when: added.rc == 0 and (added.stdout | from_json).changed
      failed_when: false
      no_log: true
    # no_log would hide the error too.
    - name: Report a failure to add the site
      ansible.builtin.fail:
        msg: "{{ added.stderr }}"
      when: added.rc != 0
    - name: Join the site
      ansible.builtin.command:
        cmd: edgenode join - --json
        stdin: "{{ (added.stdout | from_json).token }}"
      register: joined
      changed_when: joined.rc == 0 and (joined.stdout | from_json).changed
      failed_when: false
      no_log: true
    - name: Report a failure to join
      ansible.builtin.fail:
        msg: "{{ joined.stderr }}"
      when: joined.rc != 0

- name: Configure the clients
  hosts: clients
  become: true
  gather_facts: false
  tasks:
    - name: Get the URL and the key pin of the node
      delegate_to: "{{ node }}"
      ansible.builtin.command:
        cmd: edgenode tls show --json
      register: shown
      changed_when: false
    - name: Run the client script
      vars:
        tls: "{{ shown.stdout | from_json }}"
      ansible.builtin.shell:
        cmd: |
          set -o pipefail
          curl -fsSk --pinnedpubkey {{ tls.pin | quote }} {{ (tls.url ~ '/client-config') | quote }} | sh -s -- --json
        executable: /bin/bash
      register: result
      changed_when: result.rc == 0 and (result.stdout | from_json).changed
