# Installing neither starts nor restarts the node.

- name: Upload the package
  ansible.builtin.copy: { src: "{{ deb }}", dest: /var/cache/millrace.deb, mode: "644" }
  register: upload
  diff: false

- name: Install the libraries that Node.js needs on arm64
  ansible.builtin.apt: { name: [libatomic1, libstdc++6], cache_valid_time: 86400 }
  when: "'_arm64' in deb and not ansible_check_mode"

# The checksum tells apart two builds with one version. Every installation makes a new folder "current", without the mark.
# The alert rules are among the documents, which minimal systems leave out.
- name: Install the package
  vars:
    mark: /usr/lib/millrace/current/deb-{{ upload.checksum | default('new') }}
  ansible.builtin.shell:
    cmd: dpkg --force-confold --path-include '/usr/share/doc/millrace*' --install /var/cache/millrace.deb && touch {{ mark }}
    creates: "{{ mark }}"
