---
# A host without this release is inspected by a temporary copy of martletctl. So these tasks also run with --check.
- name: Check the inventory
  ansible.builtin.fail:
    msg: "{{ item.remedy }}. See getting-started/ansible.md in Martlet's manual."
  when: item.applies
  loop:
    - name: martlet_release
      applies: "{{ not martlet_is_download and (martlet_release_dir ~ '/SHA256SUMS') is not file }}"
      remedy: Set martlet_release to the URL or the directory of a release's files, which include SHA256SUMS
    - name: use_external_database
      applies: "{{ martlet_is_server and groups['server'] | length > 1 and not use_external_database | default(false) | bool }}"
      remedy: Set use_external_database to true. Otherwise k3s-ansible configures several servers for embedded etcd
  loop_control:
    label: "{{ item.name }}"

- name: Reach all hosts
  ansible.builtin.ping:

- name: Download the release's checksums
  ansible.builtin.uri:
    url: "{{ martlet_release.rstrip('/') }}/SHA256SUMS"
    return_content: true
  when: martlet_is_download
  check_mode: false
  register: martlet_download

- name: Compare the host with the release
  martlet.k3s.release:
    state: compared
    checksums: >-
      {{ martlet_download.content if martlet_is_download
         else lookup('ansible.builtin.file', martlet_release_dir ~ '/SHA256SUMS') }}
  register: martlet_comparison

- name: Give the release to a host that lacks it
  when: martlet_comparison.outdated
  check_mode: false
  block:
    - name: Download the release's files
      ansible.builtin.get_url:
        url: "{{ martlet_release.rstrip('/') }}/{{ item }}"
        dest: "{{ martlet_comparison.directory }}/{{ item }}"
        mode: "0600"
        timeout: 60
      loop: "{{ martlet_comparison.files if martlet_is_download else [] }}"
      changed_when: false

    - name: Copy the release's files
      ansible.builtin.copy:
        src: "{{ martlet_release_dir }}/{{ item }}"
        dest: "{{ martlet_comparison.directory }}/{{ item }}"
        mode: "0600"
      loop: "{{ [] if martlet_is_download else martlet_comparison.files }}"
      diff: false
      changed_when: false

    - name: Verify the files, and unpack martletctl
      martlet.k3s.release:
        state: unpacked

- name: Read the host's state
  martlet.k3s.host:
    command: setup
    flags: "{{ martlet_flags }}"
    notify: "{{ martlet_notify }}"
    heartbeat: "{{ martlet_heartbeat }}"
    token_base64: "{{ martlet_token }}"
    inspect: true
  register: martlet_inspection

- name: Compare the hosts with each other
  ansible.builtin.set_fact:
    martlet_plan: >-
      {{ hostvars | martlet.k3s.rollout(groups['server'] | default([]), groups['martlet_third_vote'] | default([]),
                                        martlet_recovery_path) }}

- name: Stop before any change
  when: martlet_plan.obstacle is defined
  block:
    - name: Remove the release's files
      ansible.builtin.file:
        path: "{{ martlet_comparison.directory }}"
        state: absent
      when: martlet_comparison.outdated
      check_mode: false
      changed_when: false

    - name: Name the obstacle
      ansible.builtin.fail:
        msg: "{{ martlet_plan.obstacle }}"

- name: Put the hosts in order
  ansible.builtin.add_host:
    name: "{{ item }}"
    groups: martlet_in_order
  loop: "{{ martlet_plan.order }}"
  changed_when: false
