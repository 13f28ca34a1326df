# Keeps the folder of secrets on the control machine up to date.

- when: wanted_names != issued_names or millrace_renew | default(false) | bool
  block:
    - name: Pack the authority
      ansible.builtin.shell: |
        umask 077 && mkdir -p {{ secrets | quote }} && cd {{ secrets | quote }} &&
          tar -cf - --exclude 'admin.*' --exclude '*.password' . | base64
      delegate_to: localhost
      vars: { ansible_become: false }
      register: packed
      changed_when: false
      no_log: true

    - name: Issue the certificates
      vars:
        quorum: "{{ node_ids[:3] | zip(addresses) | map('join', '@') | join(':9192,') }}:9192"
        nodes: "{{ node_ids | zip(name_lists | map('unique') | map('join', ',')) | map('join', '=') | list }}"
      ansible.builtin.command:
        argv: "{{ ['bash', '-c', lookup('file', 'files/issue-certificates.sh'), 'issue-certificates.sh', quorum] + nodes }}"
        stdin: "{{ packed.stdout }}"
      register: issued
      failed_when: false
      no_log: true

    - name: Report why no certificates were issued
      ansible.builtin.fail: { msg: "{{ issued.stderr }}" }
      when: issued.rc != 0

    - name: Store the certificates
      ansible.builtin.shell:
        cmd: base64 --decode | tar -xf - && echo {{ wanted_names | to_json | quote }} >names.json
        chdir: "{{ secrets }}"
        stdin: "{{ issued.stdout }}"
      delegate_to: localhost
      vars: { ansible_become: false }
      no_log: true

- name: Point the admin's files at every node, and at ca.pem
  ansible.builtin.lineinfile:
    path: "{{ secrets }}/{{ item.file }}"
    search_string: "{{ item.key }}="
    line: "{{ item.key }}={{ item.value }}"
  loop:
    - { file: admin.env, key: export MILLRACE_BOOTSTRAP, value: "{{ gateway_bootstrap }}" }
    - { file: admin.env, key: export MILLRACE_SSL_CA, value: "{{ (secrets ~ '/ca.pem') | quote }}" }
    - { file: admin.kcat.conf, key: bootstrap.servers, value: "{{ kafka_bootstrap }}" }
    - { file: admin.kcat.conf, key: ssl.ca.location, value: "{{ secrets }}/ca.pem" }
    - { file: admin.properties, key: bootstrap.servers, value: "{{ kafka_bootstrap }}" }
    - { file: admin.properties, key: ssl.truststore.location, value: "{{ secrets }}/ca.pem" }
  loop_control: { label: "{{ item.file }}" }
  delegate_to: localhost
  vars: { ansible_become: false }
  diff: false
