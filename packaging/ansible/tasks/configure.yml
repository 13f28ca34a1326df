# A running node reloads its certificates by itself, and reads everything else at its next start.

- name: Install the node's keys
  ansible.builtin.copy: { src: "{{ secrets }}/{{ item }}", dest: /etc/millrace/, owner: root, group: millrace, mode: "640" }
  loop:
    - ca.pem
    - node-{{ millrace_node_id }}/node.pem
    - node-{{ millrace_node_id }}/peer.pem
    - node-{{ millrace_node_id }}/initial-users.json
  when: item is not search('initial-users') or (secrets ~ '/' ~ item) is exists
  diff: false

- name: Write the settings
  vars:
    from_init: "{{ lookup('file', node_secrets ~ '/millrace.config.json') | from_json }}"
    # init names the first node, which may have been removed since.
    join: "{{ {'join': (addresses | reject('eq', address) | first) ~ ':9192'} if 'join' in from_init else {} }}"
    from_inventory:
      data: "{{ data }}"
      data-must-exist: true
      kafka-advertised: "{{ names[0] }}:0"
      gateway-advertised: "{{ names | unique | join(':0,') }}:0"
      peer-advertised: "{{ address }}:0"
  ansible.builtin.copy:
    content: "{{ from_init | combine(from_inventory, join, settings) | to_nice_json }}\n"
    dest: /etc/millrace/millrace.config.json
    owner: root
    group: millrace
    mode: "640"

- name: Create the folder for the unit's settings
  ansible.builtin.file: { path: /etc/systemd/system/millrace.service.d, state: directory, mode: "755" }

- name: Write the unit's settings
  ansible.builtin.template:
    src: templates/unit.conf.j2
    dest: /etc/systemd/system/millrace.service.d/playbook.conf
    mode: "644"
