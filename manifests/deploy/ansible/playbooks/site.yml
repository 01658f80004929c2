---
- name: Inspect all hosts before any of them changes
  # With a regular expression, Ansible does not warn about an inventory without the second group.
  hosts: ~^(server|martlet_third_vote)$
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Inspect
      ansible.builtin.import_role:
        name: martlet.k3s.martlet
        tasks_from: inspect

- name: Change one host at a time
  hosts: martlet_in_order
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  roles:
    - martlet.k3s.martlet
