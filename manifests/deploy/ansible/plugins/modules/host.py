"""Runs `martletctl setup`, `invite` or `join`, after a dry run that shows a change and no risk."""
from __future__ import annotations

import base64
import json
from typing import Any

from ansible.module_utils.basic import AnsibleModule  # type: ignore
from ansible_collections.martlet.k3s.plugins.module_utils import martletctl  # type: ignore

DOCUMENTATION = """
module: host
short_description: Run a host command of martletctl
description: Only for the role martlet.k3s.martlet. It returns the command's JSON, and its text as C(lines).
author: Martlet maintainers
options:
  command: {description: The command., type: str, required: true, choices: [setup, invite, join]}
  flags: {description: Its flags without their dashes. Empty ones are left out., type: dict, default: {}}
  notify: {description: The URL for notifications., type: raw}
  heartbeat: {description: The URL for heartbeats., type: raw}
  token_base64: {description: The token of k3s., type: str}
  code: {description: The join code., type: str}
  inspect: {description: Only return the dry run. A refusal is no failure., type: bool, default: false}
  await_health: {description: Change a serving member only in a healthy cluster., type: bool, default: true}
"""

ARGUMENTS = {
    "command": {"type": "str", "required": True, "choices": ["setup", "invite", "join"]},
    "flags": {"type": "dict", "default": {}},
    "notify": {"type": "raw", "no_log": True},
    "heartbeat": {"type": "raw", "no_log": True},
    "token_base64": {"type": "str", "no_log": True},
    "code": {"type": "str", "no_log": True},
    "inspect": {"type": "bool", "default": False},
    "await_health": {"type": "bool", "default": True},
}


def command_line(params: dict[str, Any]) -> tuple[list[str], bytes]:
    """Returns the arguments, and the secret for standard input."""
    words = [params["command"], "--write-out=json"]
    words += [f"--{name}={value}" for name, value in params["flags"].items() if value not in (None, "")]
    # An empty URL turns the notifications off.
    words += [f"--{name}={params[name]}" for name in ("notify", "heartbeat") if params[name] is not None]

    if params["code"]:
        return [*words, "--code-file=-"], params["code"].encode()
    if params["token_base64"]:
        return [*words, "--k3s-token-file=-"], base64.b64decode(params["token_base64"])
    return words, b""


def run(module: Any, consent: str) -> dict[str, Any]:
    words, secret = command_line(module.params)
    status, output, errors = module.run_command(
        [martletctl.of_release(module), *words, consent], data=secret, binary_data=True, expand_user_and_vars=False)
    try:
        result: dict[str, Any] = json.loads(output)
    except ValueError:
        module.fail_json(msg=f"martletctl exited with {status} and gave no result: {errors}")

    warnings = result.pop("warnings")
    if not module.params["inspect"]:
        for warning in warnings:
            module.warn(warning)

    result["lines"] = errors.splitlines()
    has_state_to_return = module.params["inspect"] and "host" in result
    if status != 0 and not has_state_to_return:
        module.fail_json(msg=result.pop("error"), **result)
    return result


def main() -> None:
    module = AnsibleModule(ARGUMENTS, supports_check_mode=True)

    plan = run(module, "--dry-run")
    if module.params["inspect"] or not plan["changed"]:
        module.exit_json(host=plan["host"], refusal=plan.get("error", ""), lines=[])

    # The wait comes before the deciding dry run, so that the consent is for a current plan.
    is_serving = plan["host"]["serves"] and plan["host"]["setUp"]
    if is_serving and module.params["await_health"] and not module.check_mode:
        martletctl.await_health(module, changed=False)
        plan = run(module, "--dry-run")

    if plan["risks"]:
        module.fail_json(
            msg=f"This plan needs a person's consent ({', '.join(plan['risks'])}), so run `martletctl "
                f"{module.params['command']}` yourself. See operating/cluster.md in Martlet's manual.",
            lines=plan["lines"])
    if module.check_mode:
        module.exit_json(**plan)

    result = run(module, "--yes")
    if module.params["command"] != "invite":
        martletctl.await_health(module, changed=True)
    module.exit_json(**result)


if __name__ == "__main__":
    main()
