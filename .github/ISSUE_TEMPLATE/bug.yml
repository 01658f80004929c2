name: Bug
description: Something does not work as the manual says. Report a weakness in security privately, as SECURITY.md describes.
body:
  - type: textarea
    attributes:
      label: What happened, and what did you expect?
      description: Name the commands that you ran, and the page of the manual that you followed.
    validations:
      required: true
  - type: textarea
    attributes:
      label: The output of `martletctl doctor`
      description: Run it as root on the member's host. If the member is stopped, add `--data-dir /var/lib/martlet`.
      render: text
    validations:
      required: true
  - type: textarea
    attributes:
      label: Versions and hardware
      description: The output of `martlet --version` and `k3s --version`, the number of members, the machine and its disk.
    validations:
      required: true
  - type: textarea
    attributes:
      label: The member's journal
      description: The output of `journalctl -u martlet -n 100`. It can have host names and the names of keys.
      render: text
