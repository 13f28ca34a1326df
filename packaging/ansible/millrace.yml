# Sets up a secured, monitored Millrace cluster, and later restarts its nodes one at a time with a new package or new settings.
# See docs/operating/three-hosts.md.

- name: Start the nodes that are not running
  hosts: millrace
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - import_tasks: tasks/checks.yml
    - import_tasks: tasks/clock.yml

    - import_tasks: tasks/package.yml
      when: not was_running

    - import_tasks: tasks/secrets.yml
      run_once: true
      when: not ansible_check_mode

    # These start together, because each may need the others for a majority.
    - when: not was_running and is_known
      block:
        - import_tasks: tasks/configure.yml
        - import_tasks: tasks/restart.yml

    - name: Note that the node has data
      ansible.builtin.copy: { content: "", dest: "{{ node_secrets }}/started", mode: "600" }
      delegate_to: localhost
      vars: { ansible_become: false }
      when: is_known

    - import_tasks: tasks/admin.yml
      run_once: true
      vars:
        step: Require that every node is active and every replica in sync
        all_were_running: "{{ groups.millrace | map('extract', hostvars, 'was_running') is all }}"
        script: millrace cluster status --wait --timeout {{ 30 if all_were_running else wait_seconds }}

- name: Update the running nodes, one at a time
  hosts: millrace
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  tasks:
    - name: Leave out a node that has just started
      meta: end_host
      when: not was_running

    - import_tasks: tasks/package.yml
    - import_tasks: tasks/configure.yml

    # This asks the process, not the tasks above, so that a run finishes what an interrupted one has left.
    - name: Check whether the node runs the installed release and settings
      ansible.builtin.shell: |
        test /proc/$(systemctl show --property MainPID --value millrace)/exe -ef /usr/lib/millrace/current/bin/node &&
          cmp /run/millrace/millrace.config.json /etc/millrace/millrace.config.json
      register: outdated
      changed_when: outdated.rc != 0
      failed_when: false
      check_mode: false

    - name: Leave it running if it does
      meta: end_host
      when: outdated is not changed

    - import_tasks: tasks/admin.yml
      vars:
        step: Wait until it is safe to stop the node
        script: >-
          millrace cluster ok-to-stop {{ millrace_node_id }} --wait --timeout {{ wait_seconds }}
          {% for topic in millrace_ignore_topics | default([]) %} --ignore-topic {{ topic | quote }}{% endfor %}

    - import_tasks: tasks/restart.yml

    - import_tasks: tasks/admin.yml
      vars:
        step: Wait until the node has caught up
        script: millrace cluster status --wait --timeout {{ wait_seconds }}

- name: Finish the cluster
  hosts: millrace[0]
  become: true
  gather_facts: false
  tasks:
    # An election that fails is no reason to stop, because leaders also return by themselves within five minutes.
    - import_tasks: tasks/admin.yml
      when: "'restarted' in groups"
      vars:
        step: Move the leaders back
        script: millrace cluster elect-leaders || true

    - import_tasks: tasks/admin.yml
      vars:
        step: Let the user prometheus describe the cluster, and nothing else
        script: |
          export MILLRACE_NEW_PASSWORD={{ prometheus_password | quote }}
          MILLRACE_USER=prometheus MILLRACE_PASSWORD=$MILLRACE_NEW_PASSWORD millrace cluster versions &>/dev/null && exit
          millrace user create prometheus || millrace user set-password prometheus
          millrace acl create --principal prometheus --operation describe --cluster
        prints_changes: true

- name: Monitor the cluster
  hosts: prometheus
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: End here in check mode
      meta: end_play
      when: ansible_check_mode

    - import_tasks: tasks/prometheus.yml

- name: Verify the cluster
  hosts: millrace[0]
  become: true
  gather_facts: false
  tasks:
    - name: End here in check mode
      meta: end_play
      when: ansible_check_mode

    - import_tasks: tasks/admin.yml
      vars:
        step: Require the verdict healthy
        script: |
          for attempt in $(seq 10); do report=$(millrace cluster status --json) && break; sleep 3; done
          [ "$attempt" != 10 ] || millrace cluster status >&2
          echo "$report"

    - name: Require three voters, and the nodes of the inventory
      vars:
        status: "{{ admin.stdout | from_json }}"
      ansible.builtin.assert:
        that:
          - status.quorum.voters.current | length >= 3
          - status.nodes | map(attribute='nodeId') | map('string') | sort == node_ids | sort
        quiet: true

    - import_tasks: tasks/admin.yml
      vars:
        step: Get the versions
        script: millrace cluster versions

    - name: Say how to connect
      vars:
        connect:
          - ""
          - "kcat     kcat -F {{ secrets }}/admin.kcat.conf -L"
          - "Java     kafka-topics.sh --bootstrap-server {{ kafka_bootstrap }} --command-config {{ secrets }}/admin.properties --list"
          - "CLI      . {{ secrets }}/admin.env && millrace topic list"
          - "Console  https://{{ names[0] }}:9080 as admin, in a browser that trusts {{ secrets }}/ca.pem"
          - "Back up {{ secrets }}, and keep it secret."
      ansible.builtin.debug:
        msg: "{{ admin.stdout_lines + connect }}"
