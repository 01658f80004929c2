---
# The release's files: a URL, or a directory on the control machine, which may be relative to the inventory.
martlet_release: ""

# The flags of `martletctl setup`. With null, a host keeps its value.
martlet_backup_to: null
martlet_notify: null
martlet_heartbeat: null
martlet_election_timers: null

# For single hosts: the member's name, and the address at which the other members reach it.
martlet_name: null
martlet_address: null

# The name of a member whose host was reinstalled.
martlet_replace: null

# The directory on the control machine for this cluster's recovery files.
martlet_recovery_dir: "~/.martlet/{{ groups['server'] | min }}"
