# What the playbook derives from the inventory and the hosts, with the defaults. Set the millrace_ variables in the inventory.

# Modules get their arguments over SSH's stdin, so that the admin's password and the authority's key reach no host's disk.
ansible_pipelining: true
# Ansible's defaults, and a keep-alive. Without it, a host that dies makes the run hang.
ansible_ssh_args: -C -o ControlMaster=auto -o ControlPersist=60s -o ServerAliveInterval=5

node_id: "{{ millrace_node_id | string }}"
deb: "{{ [inventory_dir, millrace_deb] | path_join }}"
data: "{{ millrace_data | default(['/var/lib/millrace']) }}"
settings: "{{ millrace_settings | default({}) }}"
address: "{{ millrace_address | default(inventory_hostname) }}"
names: "{{ millrace_client_names | default([]) + [address] }}"
wait_seconds: "{{ millrace_wait_seconds | default(600) }}"
has_new_drives: "{{ inventory_hostname in (millrace_new_drives | default('')).split(',') }}"
ids_to_remove: "{{ (millrace_remove | default('') | string).split(',') | select | list }}"

kafka_port: "{{ millrace_kafka_port | default(9092) }}"
gateway_port: "{{ millrace_gateway_port | default(9080) }}"
peer_port: "{{ millrace_peer_port | default(9192) }}"
admin_port: "{{ millrace_admin_port | default(gateway_port) }}"
peer_address: "{{ address }}:{{ peer_port }}"
kafka_address: "{{ names[0] }}:{{ kafka_port }}"
console_url: "https://{{ names[0] }}:{{ admin_port }}"
# The name by which the nodes' commands and Prometheus reach a node. A company's certificate need not list the node's address.
admin_host: "{{ names[0] if millrace_certificate is defined else address }}"
admin_address: "{{ admin_host }}:{{ admin_port }}"

secrets: "{{ inventory_dir }}/secrets"
clients_ca: "{{ secrets }}/{{ 'clients-ca.pem' if millrace_certificate is defined else 'ca.pem' }}"
prometheus_password: "{{ lookup('password', secrets ~ '/prometheus.password', chars=['ascii_letters', 'digits'], length=32) }}"

# Lists with one entry for each host of the inventory.
node_ids: "{{ groups.millrace | map('extract', hostvars, 'millrace_node_id') | map('string') | list }}"
peer_addresses: "{{ groups.millrace | map('extract', hostvars, 'peer_address') | list }}"
admin_addresses: "{{ groups.millrace | map('extract', hostvars, 'admin_address') | list }}"
kafka_bootstrap: "{{ groups.millrace | map('extract', hostvars, 'kafka_address') | join(',') }}"
console_urls: "{{ groups.millrace | map('extract', hostvars, 'console_url') | join(',') }}"

# tasks/survey.yml sets `host`, and the groups reachable, members and running.
unreachable_hosts: "{{ groups.millrace | difference(groups.reachable | default([])) }}"
is_founding: "{{ 'members' not in groups }}"
may_be_empty: "{{ not host.has_started or has_new_drives }}"
running_name: "{{ host.running.get('kafka-advertised', names[0]).split(':') | first }}"
# The host that runs the commands for the cluster.
main_host: "{{ (groups.running | default([]) + groups.members | default([]) + groups.reachable) | first }}"

# A node that has data keeps the way in which it found the cluster, so that a change among the others does not restart it.
membership: >-
  {{ ({'quorum': node_ids[:3] | zip(peer_addresses) | map('join', '@') | join(','), 'initial-users': '$CONFIG_DIR/initial-users.json'}
      if inventory_hostname in groups.millrace[:3] else {'join': peer_addresses[0]}) if is_founding
     else host.installed | dict2items | selectattr('key', 'in', ['quorum', 'join', 'initial-users']) | items2dict
       if host.has_started and (host.is_running or not has_new_drives)
     else {'join': hostvars[(groups.running | default([]) + groups.members + groups.millrace) | reject('eq', inventory_hostname) | first].peer_address} }}
from_inventory:
  node-id: "{{ node_id }}"
  data: "{{ data }}"
  data-must-exist: true
  kafka: SASL_SSL://0.0.0.0:{{ kafka_port }}
  kafka-advertised: "{{ names[0] }}:0"
  gateway: https://0.0.0.0:{{ gateway_port }}
  gateway-advertised: "{{ names | unique | join(':0,') }}:0"
  peer: 0.0.0.0:{{ peer_port }}
  peer-advertised: "{{ peer_address }}"
  super.users: User:admin;User:root
config: >-
  {{ lookup('file', secrets ~ '/millrace.config.json') | from_json | dict2items | rejectattr('key', 'eq', 'initial-users') | items2dict
     | combine(from_inventory, membership, {'admin-gateway': 'https://0.0.0.0:' ~ admin_port} if millrace_admin_port is defined else {}, settings) }}
