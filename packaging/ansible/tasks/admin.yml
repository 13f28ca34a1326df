# Runs `script` on a node as the user root, and leaves the result in `admin`. It goes through stdin, because it may have a
# password, and a task's command line is logged. no_log would also hide an error, so a second task reports it.

- name: "{{ step }}"
  vars:
    # While the ports change, some nodes still have the old ones. A gateway refuses administration if there is an admin port.
    urls: >-
      {% for key in ['admin-gateway', 'gateway'] %}{% for each in groups.reachable | map('extract', hostvars) %}
      {%- if key == 'gateway' or each.millrace_admin_port is defined %}https://{{ each.admin_address }} {% endif %}
      {%- if key in each.host.running %}https://{{ each.running_name if each.millrace_certificate is defined else each.address }}:{{ each.host.running[key].split(':') | last }} {% endif %}
      {%- endfor %}{% endfor %}
  ansible.builtin.command:
    cmd: bash -e
    stdin: |
      export MILLRACE_USER=root MILLRACE_PASSWORD=$(cat /etc/millrace/root.password)
      export MILLRACE_SSL_CA=/etc/millrace/clients-ca.pem MILLRACE_BOOTSTRAP={{ urls.split() | unique | join(',') }}
      {
      {{ script }}
      } </dev/null
  delegate_to: "{{ main_host }}"
  register: admin
  changed_when: prints_changes | default(false) and admin.stdout != ''
  failed_when: false
  no_log: true
  check_mode: false
  when: only_reads | default(false) or not ansible_check_mode

- name: Stop if that failed
  ansible.builtin.fail:
    msg: "{{ [step ~ ': failed'] + admin.stdout_lines + admin.stderr_lines }}"
  when: admin is not skipped and admin.rc != 0
