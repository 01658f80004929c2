---
- name: Require the inspection, and one host at a time
  ansible.builtin.fail:
    msg: Import the playbook martlet.k3s.site, which runs this role safely.
  when: martlet_inspection is undefined or ansible_play_batch | length > 1

- name: Install the release
  martlet.k3s.release:
    state: installed
    await_health: "{{ martlet_turn.serves }}"
  when: martlet_comparison.outdated

- name: Join the cluster
  ansible.builtin.include_tasks: join.yml
  when: martlet_turn.joins and not ansible_check_mode

- name: Announce the join
  ansible.builtin.debug:
    msg: "{{ inventory_hostname }} would join the cluster of {{ martlet_plan.inviter }}."
  when: martlet_turn.joins and ansible_check_mode
  changed_when: true

- name: Configure the host
  # With --check, the steps on which `setup` depends have not run.
  when: not (ansible_check_mode and (martlet_comparison.outdated or martlet_turn.joins))
  block:
    - name: Run martletctl setup
      martlet.k3s.host:
        command: setup
        flags: "{{ martlet_flags | combine(martlet_turn.setup_flags) }}"
        notify: "{{ martlet_notify }}"
        heartbeat: "{{ martlet_heartbeat }}"
        token_base64: "{{ martlet_token }}"
      register: martlet_setup

    - name: Show the output of setup
      ansible.builtin.debug:
        var: martlet_setup.lines
      when: martlet_setup.lines | length > 0

    - name: Save the recovery file
      ansible.builtin.import_tasks: recovery.yml
      when: martlet_is_server and martlet_setup.host.setUp
