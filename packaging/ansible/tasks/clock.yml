# Retention, tokens and certificates need clocks that agree.

- name: Look for a package that synchronizes the clock
  ansible.builtin.shell: dpkg-query --show --showformat '${db:Status-Status} ${Provides}\n' | grep '^installed .*time-daemon'
  register: time_daemon
  changed_when: time_daemon.rc != 0
  failed_when: false
  check_mode: false

- name: Install systemd-timesyncd
  ansible.builtin.apt: { name: systemd-timesyncd, cache_valid_time: 86400 }
  when: time_daemon is changed and not ansible_check_mode
