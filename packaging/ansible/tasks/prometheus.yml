- name: Look for a Prometheus that has other work
  ansible.builtin.shell: |
    ! grep --quiet "Written by Millrace's playbook" /etc/prometheus/prometheus.yml &&
      dpkg --verify prometheus | grep /etc/prometheus/prometheus.yml
  register: foreign
  changed_when: false
  failed_when: false

- name: Refuse to replace its configuration
  ansible.builtin.fail:
    msg: /etc/prometheus/prometheus.yml has been edited. Take this host out of the group prometheus, and add the job by hand.
  when: foreign.rc == 0

- name: Install Prometheus
  ansible.builtin.apt: { name: prometheus, install_recommends: false, cache_valid_time: 86400 }

- name: Read the alert rules of the installed release
  ansible.builtin.slurp: { src: /usr/share/doc/millrace/examples/alerts.yml }
  delegate_to: "{{ main_host }}"
  register: alerts

# Prometheus has no logins, so it listens only on loopback.
- name: Configure Prometheus
  ansible.builtin.copy: { content: "{{ item.text }}", dest: "{{ item.path }}", owner: root, group: prometheus, mode: "640" }
  loop:
    - { path: /etc/default/prometheus, text: "ARGS=--web.listen-address=127.0.0.1:9090\n" }
    - { path: /etc/prometheus/millrace-ca.pem, text: "{{ lookup('file', hostvars[main_host].clients_ca) }}\n" }
    - { path: /etc/prometheus/millrace.password, text: "{{ prometheus_password }}" }
    - { path: /etc/prometheus/millrace-alerts.yml, text: "{{ alerts.content | b64decode }}" }
    - { path: /etc/prometheus/prometheus.yml, text: "{{ lookup('template', 'templates/prometheus.yml.j2') }}" }
  register: configuration
  no_log: true
  diff: false

# The reload finishes an interrupted run, and otherwise has no effect.
- name: Load the configuration
  ansible.builtin.systemd:
    name: prometheus
    enabled: true
    state: "{{ 'restarted' if configuration is changed else 'reloaded' }}"
  changed_when: configuration is changed

- name: Wait until Prometheus scrapes every node that can be reached
  ansible.builtin.uri: { url: "http://127.0.0.1:9090/api/v1/targets?state=active", use_proxy: false }
  register: targets
  until: >-
    targets.json.data.activeTargets | default([]) | selectattr('scrapePool', 'eq', 'millrace') | selectattr('health', 'eq', 'up')
    | list | length == groups.reachable | length
  retries: 24
  delay: 5
