# Finds out which hosts respond, and what they have. These tasks change nothing.

- name: Refuse to leave out hosts
  ansible.builtin.assert:
    that: ansible_play_hosts_all | length == groups.millrace | length
    fail_msg: Every host of the group millrace must take part, so do not use --limit. Nodes that are up to date are left alone.
    quiet: true
  run_once: true

- name: Look at the host
  ansible.builtin.command:
    argv: "{{ ['python3', '-c', lookup('file', 'files/survey.py')] + data }}"
  register: survey
  changed_when: false
  check_mode: false
  ignore_unreachable: true

- when: survey is not unreachable
  block:
    - name: Note what the host has
      ansible.builtin.set_fact: { host: "{{ survey.stdout | from_json }}" }

    - name: Sort the hosts
      ansible.builtin.group_by: { key: "{{ item.key }}" }
      loop: "{{ {'reachable': true, 'members': host.has_started, 'running': host.has_started and host.is_running} | dict2items }}"
      loop_control: { label: "{{ item.key }}" }
      when: item.value
      changed_when: false

- name: Require a host that responds
  ansible.builtin.assert: { that: "'reachable' in groups", fail_msg: No host can be reached., quiet: true }
  run_once: true
