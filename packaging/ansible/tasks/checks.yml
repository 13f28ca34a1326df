# Refuses what could split a cluster or replace its identity. These tasks change nothing.

- name: Look for a running node, and for traces of an earlier one
  ansible.builtin.shell: |
    systemctl is-active millrace
    ls /etc/millrace/peer.pem {% for path in data %} {{ path | quote }}/superblock.a{% endfor %}
  register: found
  changed_when: false
  failed_when: false
  check_mode: false

- name: Note whether the node is running
  ansible.builtin.set_fact:
    was_running: "{{ 'active' in found.stdout_lines }}"
    has_traces: "{{ found.stdout_lines | select('match', 'active|/') | list | length > 0 }}"

- name: Check the inventory against the hosts and the secrets
  vars:
    reserved: [node-id, data, data-must-exist, gateway, admin-gateway, peer, quorum, join]
    problems: |
      {% if ansible_play_hosts | length != groups.millrace | length %}
      Every host of the group millrace must take part, so do not use --limit. Nodes that are up to date are left alone.
      {% elif node_ids | length < 3 or node_ids | unique | length != node_ids | length %}
      The group millrace needs at least three hosts, each with its own millrace_node_id.
      {% elif deb is not file %}
      The package {{ deb }} does not exist. Check millrace_deb.
      {% elif settings | intersect(reserved) %}
      The playbook depends on {{ settings | intersect(reserved) | join(', ') }}. Remove that from millrace_settings.
      {% elif has_traces and not is_known %}
      This host already has a node, but its keys are not in {{ node_secrets }}. Restore that folder from your backup.
      {% elif issued_names.get(millrace_node_id | string, names) | last != address %}
      Node {{ millrace_node_id }} has the address {{ issued_names[millrace_node_id | string] | last }} in {{ secrets }}, and cannot move to {{ address }}.
      {% endif %}
  ansible.builtin.assert:
    that: problems | default('', true) | trim == ''
    fail_msg: "{{ problems | default('', true) | trim or 'none' }}"
    quiet: true
