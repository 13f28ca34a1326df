# Gives every host its certificates and root's login. A running node reloads certificates by itself. None of this needs a working
# cluster, so it also repairs one whose certificates have expired.

- run_once: true
  block:
    - name: Issue the certificates that are due
      vars:
        request: |
          { "folder": { {% for name in ['ca.key', 'ca.pem', 'millrace.config.json'] if (secrets ~ '/' ~ name) is exists %}
              {{ name | to_json }}: {{ lookup('file', secrets ~ '/' ~ name, rstrip=false) | to_json }}{{ '' if loop.last else ',' }}{% endfor %} },
            "isFounding": {{ is_founding | bool | to_json }},
            "isEveryHost": {{ (unreachable_hosts | length == 0) | to_json }},
            "mayCreate": {{ millrace_new_secrets | default(false) | bool | to_json }},
            "renew": {{ millrace_renew | default(false) | bool | to_json }},
            "hosts": [ {% for each in groups.reachable | map('extract', hostvars) %}
              { "name": {{ each.inventory_hostname | to_json }}, "nodeId": "{{ each.node_id }}", "names": {{ each.names | to_json }},
                "advertised": {{ each.running_name | to_json }},
                "installed": {{ each.host.certificates | to_json }},
                "own": {{ (lookup('file', [inventory_dir, each.millrace_certificate] | path_join, rstrip=false) if each.millrace_certificate is defined else '') | to_json }}
              }{{ '' if loop.last else ',' }}{% endfor %} ] }
      ansible.builtin.command:
        argv: [/usr/lib/millrace/current/bin/node, --eval, "{{ lookup('file', 'files/secrets.cjs') }}"]
        stdin: "{{ ' ' ~ (request if request is string else request | to_json) }}"
      delegate_to: "{{ main_host }}"
      register: issued
      changed_when: false
      failed_when: false
      no_log: true

    - name: Report why no certificates were issued
      ansible.builtin.fail: { msg: "{{ issued.stderr }}" }
      when: issued.rc != 0

    - name: Read root's password from a node
      ansible.builtin.slurp: { src: /etc/millrace/root.password }
      delegate_to: "{{ main_host }}"
      register: root_password
      when: not is_founding
      no_log: true

- run_once: true
  delegate_to: localhost
  vars: { ansible_become: false }
  block:
    - name: Create the folder of secrets
      ansible.builtin.file: { path: "{{ secrets }}", state: directory, mode: "700" }

    - name: Store the new secrets
      ansible.builtin.shell:
        cmd: umask 077 && base64 --decode >{{ (secrets ~ '/' ~ item) | quote }}
        stdin: "{{ (issued.stdout | from_json).folder[item] | b64encode }}"
        # These may hold the only copy of the admin's present password.
        creates: "{{ secrets ~ '/' ~ item if item is match('admin') and not is_founding else omit }}"
      loop: "{{ (issued.stdout | from_json).folder | list }}"
      no_log: true

    - name: Collect the authorities that clients must trust
      ansible.builtin.copy:
        content: "{{ lookup('file', [inventory_dir, millrace_certificate_authority] | path_join) }}\n{{ lookup('file', secrets ~ '/ca.pem') }}\n"
        dest: "{{ clients_ca }}"
        mode: "600"
      when: millrace_certificate is defined

    - name: Point the admin's files at every node, and at those authorities
      ansible.builtin.lineinfile:
        path: "{{ secrets }}/{{ item.file }}"
        search_string: "{{ item.key }}="
        line: "{{ item.key }}={{ item.value }}"
      loop:
        - { file: admin.env, key: export MILLRACE_BOOTSTRAP, value: "{{ console_urls }}" }
        - { file: admin.env, key: export MILLRACE_SSL_CA, value: "{{ clients_ca | quote }}" }
        - { file: admin.kcat.conf, key: bootstrap.servers, value: "{{ kafka_bootstrap }}" }
        - { file: admin.kcat.conf, key: ssl.ca.location, value: "{{ clients_ca }}" }
        - { file: admin.properties, key: bootstrap.servers, value: "{{ kafka_bootstrap }}" }
        - { file: admin.properties, key: ssl.truststore.location, value: "{{ clients_ca }}" }
      loop_control: { label: "{{ item.file }}" }
      diff: false

# Every host must trust an authority before any host shows a certificate from it.
- name: Install the authorities
  ansible.builtin.copy:
    { src: "{{ item.value }}", dest: "/etc/millrace/{{ item.key }}", owner: root, group: millrace, mode: "640" }
  loop: "{{ {'ca.pem': secrets ~ '/ca.pem', 'clients-ca.pem': clients_ca} | dict2items }}"
  loop_control: { label: "{{ item.key }}" }
  diff: false

- name: Install the new certificates
  vars:
    files: "{{ (issued.stdout | from_json).hosts[inventory_hostname] }}"
  ansible.builtin.copy:
    { content: "{{ files[item] }}", dest: "/etc/millrace/{{ item }}", owner: root, group: millrace, mode: "640" }
  loop: "{{ files | list }}"
  no_log: true
  diff: false

- name: Install the first users
  ansible.builtin.copy:
    { src: "{{ secrets }}/initial-users.json", dest: /etc/millrace/, owner: root, group: millrace, mode: "640" }
  when: is_founding
  diff: false

- name: Create the folder for root's profile
  ansible.builtin.file: { path: /root/.config/millrace, state: directory, mode: "700" }

- name: Let root on the host run commands against the cluster
  vars:
    password: "{{ lookup('file', secrets ~ '/root.password') if is_founding else root_password.content | b64decode }}"
    profile:
      bootstrap: "https://{{ ([admin_address] + admin_addresses) | unique | join(',https://') }}"
      ssl-ca: /etc/millrace/clients-ca.pem
      user: root
      password: "{{ password }}"
  ansible.builtin.copy: { content: "{{ item.text }}", dest: "{{ item.path }}", mode: "600" }
  loop:
    - { path: /etc/millrace/root.password, text: "{{ password }}" }
    - {
        path: /root/.config/millrace/profiles.json,
        text: "{{ {'current': 'local', 'profiles': {'local': profile} } | to_json }}",
      }
  no_log: true
  diff: false
