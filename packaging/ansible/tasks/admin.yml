# Runs `script` on the node as the cluster's admin, and leaves the result in `admin`. The login goes through stdin, because
# the command line and the environment of a task are logged. no_log would also hide an error, so a second task reports it.

- name: "{{ step }}"
  ansible.builtin.command:
    cmd: bash -e
    stdin: |
      {{ lookup('file', secrets ~ '/admin.env') }}
      export MILLRACE_SSL_CA=/etc/millrace/ca.pem MILLRACE_BOOTSTRAP=https://{{ addresses | join(':9080,https://') }}:9080
      {
      {{ script }}
      } </dev/null
  register: admin
  changed_when: prints_changes | default(false) and admin.stdout != ''
  failed_when: false
  no_log: true
  when: not ansible_check_mode

- name: Stop if that failed
  ansible.builtin.fail:
    msg: "{{ [step ~ ': failed'] + admin.stdout_lines + admin.stderr_lines }}"
  when: not ansible_check_mode and admin.rc != 0
