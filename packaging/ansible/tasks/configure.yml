# A running node reads these files at its next start.

- name: Write the settings
  ansible.builtin.copy:
    content: "{{ config | to_nice_json }}\n"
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
