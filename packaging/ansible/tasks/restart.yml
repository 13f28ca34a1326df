# Starts or restarts the node. Empty data directories are accepted only for this one start, and only if they are expected.

- name: Create the data directories
  ansible.builtin.file: { path: "{{ item }}", state: directory, owner: millrace, group: millrace, mode: "700" }
  loop: "{{ data }}"
  when: may_be_empty

- name: Take over the files of a host that was reinstalled, whose user may have had another ID
  ansible.builtin.command: { argv: "{{ ['chown', '--recursive', 'millrace:'] + data }}" }
  when: host.has_data and not host.has_started

- name: Start the node
  ansible.builtin.shell: |
    trap 'rm -f /run/millrace-new-drives' EXIT HUP TERM
    echo MILLRACE_DATA_MUST_EXIST={{ 'false' if may_be_empty else 'true' }} >/run/millrace-new-drives
    since=$(date +%s)
    systemctl daemon-reload && systemctl enable --quiet millrace && timeout {{ wait_seconds }} systemctl restart millrace &&
      touch /etc/millrace/started && exit
    journalctl --sync
    journalctl --unit millrace --since @$since --output cat | tail --lines 8 >&2
    exit 1

- name: Note the restart
  ansible.builtin.group_by: { key: restarted }
  changed_when: false
