---
- name: Finish an interrupted join
  martlet.k3s.host:
    command: setup
    await_health: false
  when: martlet_inspection.host.unfinished == 'join'
  register: martlet_resumed
  # The old code may have expired. A host that it has not made a member gets a new one.
  failed_when: martlet_resumed is failed and martlet_resumed.host.memberID | default('unknown') != ''

- name: Join with a new code
  when: martlet_resumed.host.memberID | default('') == ''
  block:
    - name: Run martletctl invite on a member
      martlet.k3s.host:
        command: invite
        flags: "{{ martlet_turn.invite_flags }}"
        # A cluster is unhealthy while it misses the member that this host is to be.
        await_health: "{{ 'replace' not in martlet_turn.invite_flags and martlet_resumed is skipped }}"
      delegate_to: "{{ martlet_plan.inviter }}"
      register: martlet_invitation
      no_log: true
      # The next task shows the error, which no_log would hide.
      failed_when: false

    - name: Show the output of invite
      ansible.builtin.debug:
        msg: "{{ martlet_invitation.lines | default([]) + [martlet_invitation.msg | default('The code is ready.')] }}"
      failed_when: martlet_invitation.code is undefined

    - name: Run martletctl join
      martlet.k3s.host:
        command: join
        code: "{{ martlet_invitation.code }}"
        flags:
          name: "{{ martlet_name }}"
          address: "{{ martlet_address }}"
      register: martlet_join

    - name: Show the output of join
      ansible.builtin.debug:
        var: martlet_join.lines
