# What the playbook derives from the inventory, with the defaults. Set the millrace_ variables in the inventory, not here.

# Modules get their arguments over SSH's stdin, so that the admin's password and the authority's key reach no host's disk.
ansible_pipelining: true

deb: "{{ [inventory_dir, millrace_deb] | path_join }}"
data: "{{ millrace_data | default(['/var/lib/millrace']) }}"
settings: "{{ millrace_settings | default({}) }}"
address: "{{ millrace_address | default(inventory_hostname) }}"
names: "{{ millrace_client_names | default([]) + [address] }}"
wait_seconds: "{{ millrace_wait_seconds | default(600) }}"

secrets: "{{ inventory_dir }}/secrets"
node_secrets: "{{ secrets }}/node-{{ millrace_node_id }}"
is_known: "{{ (node_secrets ~ '/peer.pem') is exists }}"
may_be_empty: "{{ (node_secrets ~ '/started') is not exists or inventory_hostname in (millrace_new_drives | default('')).split(',') }}"
prometheus_password: "{{ lookup('password', secrets ~ '/prometheus.password', chars=['ascii_letters', 'digits'], length=32) }}"

# Lists with one entry for each node.
node_ids: "{{ groups.millrace | map('extract', hostvars, 'millrace_node_id') | map('string') | list }}"
addresses: "{{ groups.millrace | map('extract', hostvars, 'address') | list }}"
name_lists: "{{ groups.millrace | map('extract', hostvars, 'names') | list }}"

# The names in each node's certificate, by node ID. The node's own address is the last.
wanted_names: "{{ dict(node_ids | zip(name_lists)) }}"
issued_names: "{{ lookup('file', secrets ~ '/names.json') | from_json if (secrets ~ '/names.json') is exists else {} }}"

kafka_bootstrap: "{{ name_lists | map('first') | join(':9092,') }}:9092"
gateway_bootstrap: "https://{{ name_lists | map('first') | join(':9080,https://') }}:9080"
