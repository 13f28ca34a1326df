# Sets up a secured, monitored Millrace cluster, and later restarts its nodes one at a time with a new package or new settings.
# See docs/operating/three-hosts.md.

- name: Look at the hosts
  hosts: millrace
  become: true
  gather_facts: false
  tasks:
    - import_tasks: tasks/survey.yml

- name: Install the certificates, and start the nodes that are not running
  hosts: reachable
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - import_tasks: tasks/checks.yml
    - import_tasks: tasks/clock.yml

    - import_tasks: tasks/package.yml
      when: not host.is_running

    - include_tasks: tasks/secrets.yml
      when: not ansible_check_mode

    # These start together, because each may need the others for a majority.
    - when: not (host.is_running and host.has_started) and (secrets ~ '/ca.key') is exists
      block:
        - import_tasks: tasks/configure.yml
        - import_tasks: tasks/restart.yml

    # A node that runs hands its replicas over. Those of a dead one are copied from the other replicas.
    - import_tasks: tasks/admin.yml
      run_once: true
      when: ids_to_remove | length > 0
      vars:
        step: Remove the nodes that have left the inventory
        script: |
          {% for node in known_nodes if node.nodeId | string in ids_to_remove %}
          {% if node.state == 'active' %}timeout {{ wait_seconds }} millrace cluster drain {{ node.nodeId }}{% endif %}

          timeout {{ wait_seconds }} millrace cluster remove {{ node.nodeId }}
          {% endfor %}
          true
        prints_changes: true

    - import_tasks: tasks/admin.yml
      run_once: true
      when: unreachable_hosts | length == 0
      vars:
        step: Require that every node is active and every replica in sync
        script: millrace cluster status --wait --timeout {{ wait_seconds if 'restarted' in groups or ids_to_remove else 30 }}

- name: Update the running nodes, one at a time
  hosts: reachable
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  # Update the hosts by name. The group `reachable` lists them in the order in which they answered, which differs in each run.
  order: sorted
  tasks:
    - name: Leave out a node that has just started
      meta: end_host
      when: not (host.is_running and host.has_started)

    # This compares with the process and not with the files, so that a run finishes what an interrupted one has left.
    - name: Check whether the node runs the package and the settings
      ansible.builtin.stat: { path: "{{ deb }}", checksum_algorithm: sha1 }
      delegate_to: localhost
      vars: { ansible_become: false }
      register: outdated
      changed_when: ('deb-' ~ outdated.stat.checksum) not in host.running_marks or host.running != config

    - import_tasks: tasks/admin.yml
      when: outdated is changed
      vars:
        step: Wait until it is safe to stop the node
        script: >-
          millrace cluster ok-to-stop {{ node_id }} --wait --timeout {{ 10 if unreachable_hosts else wait_seconds }}
          {% for topic in millrace_ignore_topics | default([]) %} --ignore-topic {{ topic | quote }}{% endfor %}

    - import_tasks: tasks/package.yml
    - import_tasks: tasks/configure.yml

    - name: Leave the node running if it is up to date
      meta: end_host
      when: outdated is not changed

    - import_tasks: tasks/restart.yml

    - import_tasks: tasks/admin.yml
      when: unreachable_hosts | length == 0
      vars:
        step: Wait until the node has caught up
        script: millrace cluster status --wait --timeout {{ wait_seconds }}

- name: Finish the cluster
  hosts: reachable[0]
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: End here in check mode
      meta: end_play
      when: ansible_check_mode

    # An election that fails is no reason to stop, because leaders also return by themselves within five minutes.
    - import_tasks: tasks/admin.yml
      when: "'restarted' in groups"
      vars:
        step: Move the leaders back
        script: millrace cluster elect-leaders || true

    # A Prometheus that the playbook does not manage would not learn of a new password.
    - import_tasks: tasks/admin.yml
      vars:
        step: Let the user prometheus describe the cluster, and nothing else
        script: |
          export MILLRACE_NEW_PASSWORD={{ prometheus_password | quote }}
          MILLRACE_USER=prometheus MILLRACE_PASSWORD=$MILLRACE_NEW_PASSWORD millrace cluster versions &>/dev/null && exit
          millrace user create prometheus || {{ 'millrace user set-password prometheus' if groups.prometheus | default([]) else 'exit 0' }}
          millrace acl create --principal prometheus --operation describe --cluster
        prints_changes: true

    # Applications may use the present password, so only the operator decides to replace it.
    - import_tasks: tasks/admin.yml
      vars:
        step: Check the admin's password
        script: |
          export MILLRACE_NEW_PASSWORD=$({{ lookup('file', secrets ~ '/admin.env') }}; printenv MILLRACE_PASSWORD)
          MILLRACE_USER=admin MILLRACE_PASSWORD=$MILLRACE_NEW_PASSWORD millrace cluster versions &>/dev/null && exit
          {% if millrace_reset_admin | default(false) | bool %}
          millrace user set-password admin || millrace user create admin
          {% else %}
          echo 'The password in secrets/admin.* does not log in. Put the present one there, or add -e millrace_reset_admin=true.' >&2
          {% endif %}
        prints_changes: true

    - name: Keep that for the report
      ansible.builtin.set_fact: { notes: "{{ (issued.stdout | from_json).notes + admin.stderr_lines }}" }

- name: Monitor the cluster
  hosts: prometheus
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: End here in check mode, or if this host is down
      meta: end_host
      when: ansible_check_mode or inventory_hostname in unreachable_hosts

    - import_tasks: tasks/prometheus.yml

- name: Verify the cluster
  hosts: reachable[0]
  become: true
  gather_facts: false
  tasks:
    - name: End here in check mode
      meta: end_play
      when: ansible_check_mode

    - name: Report the hosts that were left out
      ansible.builtin.fail:
        msg: "{{ ['The other hosts are up to date, but ' ~ unreachable_hosts | join(', ') ~ ' cannot be reached. Run the playbook again when that changes, or replace the host.'] + notes }}"
      when: unreachable_hosts | length > 0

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
          - "CLI      sudo millrace topic list on any host, or . {{ secrets }}/admin.env && millrace topic list"
          - "Console  {{ console_url }} as admin, in a browser that trusts {{ clients_ca }}"
          - "Back up {{ secrets }}, and keep it secret."
      ansible.builtin.debug:
        msg: "{{ admin.stdout_lines + connect + notes }}"
