---
- name: Read the recovery file
  ansible.builtin.slurp:
    # This is the host's own copy. Its owner may have moved the one in /root away.
    src: /etc/martlet/backup-identity.txt
  register: martlet_recovery
  no_log: true

- name: Keep it on the control machine
  delegate_to: localhost
  become: false
  vars:
    # An inventory's ansible_become would override the keyword.
    ansible_become: false
    # The name depends on the content, so a file never replaces another.
    martlet_recovery_file: "{{ martlet_recovery_path }}/recovery-{{ (martlet_recovery.content | hash('sha256'))[:12] }}.key"
  when: martlet_recovery_file is not file
  block:
    - name: Create the directory {{ martlet_recovery_path }}
      ansible.builtin.file:
        path: "{{ martlet_recovery_path }}"
        state: directory
        mode: "0700"
      when: martlet_recovery_path is not directory

    - name: Copy the recovery file to {{ martlet_recovery_path }}
      ansible.builtin.copy:
        content: "{{ martlet_recovery.content | b64decode }}"
        dest: "{{ martlet_recovery_file }}"
        mode: "0600"
        force: false
      diff: false
      no_log: true
