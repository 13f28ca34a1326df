# Refuses what could split a cluster, or lose data. These tasks change nothing.

- import_tasks: admin.yml
  run_once: true
  when: "'running' in groups"
  vars:
    step: Ask the cluster for its nodes
    script: millrace cluster status --json || true
    only_reads: true

- name: Note the cluster's nodes
  ansible.builtin.set_fact:
    known_nodes: "{{ (admin.stdout | from_json).nodes if admin.stdout | default('') != '' else [] }}"
  run_once: true

- name: Look up a new name for clients
  ansible.builtin.command:
    argv: ["{{ ansible_playbook_python }}", -c, "import socket, sys; socket.getaddrinfo(sys.argv[1], None)", "{{ names[0] }}"]
  delegate_to: localhost
  vars: { ansible_become: false }
  register: client_name
  changed_when: false
  failed_when: false
  check_mode: false
  when:
    - names[0] != address and host.installed.get('kafka-advertised') != names[0] ~ ':0'
    - millrace_check_names | default(true) | bool

- name: Check the inventory against the hosts and the cluster
  vars:
    reserved: [node-id, data, data-must-exist, kafka, gateway, admin-gateway, peer, peer-advertised, quorum, join, initial-users]
    known_ids: "{{ known_nodes | map(attribute='nodeId') | map('string') | list }}"
    same_id: "{{ known_nodes | selectattr('nodeId', 'eq', node_id | int) | list }}"
    is_bare: "{{ not is_founding and not host.has_started and not host.has_data }}"
    problems: |
      {% if node_ids | length < 3 or node_ids | unique | length != node_ids | length %}
      The group millrace needs at least three hosts, each with its own millrace_node_id.
      {% elif deb is not file %}
      The package {{ deb }} does not exist. Check millrace_deb.
      {% elif settings | intersect(reserved) %}
      The playbook sets {{ settings | intersect(reserved) | join(', ') }} itself. Remove that from millrace_settings, and see the variables for ports.
      {% elif 'User:root' not in settings.get('super.users', 'User:root') %}
      The playbook works as the user root, so super.users must include User:root.
      {% elif millrace_certificate is defined and millrace_certificate_authority is not defined %}
      millrace_certificate needs millrace_certificate_authority, so that commands and Prometheus can check it.
      {% elif is_founding and unreachable_hosts %}
      No host that responds has a node, and {{ unreachable_hosts | join(', ') }} cannot be reached. A new cluster needs every host.
      {% elif host.is_running and 'peer' not in host.running %}
      This host runs a node that the playbook has not set up. Stop it and empty its drives, or take the host out of the inventory.
      {% elif host.has_started and host.installed['node-id'] | string != node_id %}
      This host has node {{ host.installed['node-id'] }}, but the inventory says {{ node_id }}. A host that has left the cluster must be reinstalled first.
      {% elif host.has_started and host.installed['peer-advertised'] != peer_address %}
      Node {{ node_id }} has the address {{ host.installed['peer-advertised'] }}, and cannot move to {{ peer_address }}.
      {% elif host.has_started and host.installed.data | difference(data) and not has_new_drives %}
      The node uses {{ host.installed.data | difference(data) | join(', ') }}, which millrace_data leaves out. If that is meant, add -e millrace_new_drives={{ inventory_hostname }}.
      {% elif may_be_empty and millrace_require_mounts | default(true) | bool and host.drives | select | unique | list | length != data | length %}
      Each of {{ data | join(', ') }} needs a drive of its own, but the mount points are {{ host.drives }}. Mount the drives, or set millrace_require_mounts to false.
      {% elif host.has_started and same_id | rejectattr('peer', 'eq', peer_address) | list %}
      This host was replaced by {{ same_id[0].peer }}, so your inventory is out of date. Also run "systemctl disable --now millrace" here.
      {% elif same_id | selectattr('state', 'eq', 'active') | rejectattr('peer', 'eq', peer_address) | list %}
      Node {{ node_id }} is running at {{ same_id[0].peer }}. Give this host another millrace_node_id.
      {% elif is_bare and (same_id or not known_nodes) and not has_new_drives %}
      This host has no data, but the cluster {{ 'has' if same_id else 'does not respond, and may have' }} a node {{ node_id }}. If that node's data is gone for good, add -e millrace_new_drives={{ inventory_hostname }}.
      {% elif ids_to_remove and unreachable_hosts %}
      No node is removed while {{ unreachable_hosts | join(', ') }} cannot be reached. Check its name, or delete its line and remove it too.
      {% elif client_name.rc | default(0) != 0 %}
      Clients would be sent to {{ names[0] }}, which this machine cannot resolve. If only they can, add -e millrace_check_names=false.
      {% elif ids_to_remove | intersect(node_ids) %}
      To remove node {{ ids_to_remove | intersect(node_ids) | join(', ') }}, also delete its line from the inventory.
      {% elif known_ids | difference(node_ids + ids_to_remove) %}
      The inventory lacks a node of the cluster. List it again, or remove it for good with -e millrace_remove={{ known_ids | difference(node_ids) | join(',') }}.
      {% endif %}
  ansible.builtin.assert:
    that: problems | default('', true) | trim == ''
    fail_msg: "{{ problems | default('', true) | trim or 'none' }}"
    quiet: true
