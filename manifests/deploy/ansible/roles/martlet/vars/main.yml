---
martlet_is_download: "{{ martlet_release is match('https?://') }}"
martlet_release_dir: "{{ [inventory_dir | default('.', true), martlet_release | expanduser] | path_join }}"
martlet_recovery_path: "{{ [inventory_dir | default('.', true), martlet_recovery_dir | expanduser] | path_join }}"

martlet_is_server: "{{ 'server' in group_names }}"
martlet_turn: "{{ martlet_plan.turns[inventory_hostname] }}"

martlet_flags:
  name: "{{ martlet_name }}"
  address: "{{ martlet_address }}"
  backup-to: "{{ martlet_backup_to if martlet_is_server else none }}"
  election-timers: "{{ martlet_election_timers if martlet_is_server else none }}"

# Ansible censors a secret argument wherever it occurs in a result. Encoded, a token such as `store` garbles nothing.
martlet_token: "{{ (token | default('') if martlet_is_server else '') | string | b64encode }}"
