"""Makes `sites` work in a file that began with one site: the further ones are copies of the first.

The set-up gives the servers' files an app and a handler with {site} in their names, in second_site.rs. Releases and
--status read the operator's file by this copy of that rule, because they need no build of picored.
"""

from __future__ import annotations

import json
import re
from typing import Any

from . import Failure
from .json_edit import members_of, with_member

# The variables that are right only for the first site. Without them, the handler finds each name's zone.
OF_ONE_ZONE = ("DNS_ZONE", "CLOUDFLARE_ZONE_ID")


def with_templates(text: bytes) -> bytes:
    """Adds an app and a handler with {site} to a valid file that has "sites" but no such template."""
    config = json.loads(text)
    apps, handlers = config.get("apps", {}), config.get("handlers", {})
    sites = members_of(config.get("sites"), str)
    if not sites or any("{site}" in name for name in members_of({**apps, **handlers}, dict)):
        return text

    name, handler = first_dns_handler(handlers, sites)
    names = split_names(handler["env"]["DNS_NAME"])
    for site, its_names in sites.items():
        if taken := {site} & set(apps) or set(names) & set(split_names(its_names)):
            raise Failure(
                f'"sites" has {min(taken)}, which belongs to an app already. List only the further sites there; '
                "nothing was changed"
            )

    env = {key: value for key, value in handler["env"].items() if key not in OF_ONE_ZONE}
    for_sites = handler | {"apps": ["{site}"], "env": env | {"DNS_NAME": "{names}"}}
    text = with_member(text, "apps", apps | {"{site}": app_template(apps, handler["apps"][0], names)})
    return with_member(text, "handlers", handlers | {f"{name}-{{site}}": for_sites})


def split_names(text: str) -> list[str]:
    return [name.rstrip(".").lower() for name in text.split()]


def first_dns_handler(handlers: Any, sites: dict[str, str]) -> tuple[str, Any]:
    for name, handler in members_of(handlers, dict).items():
        if "DNS_NAME" in handler.get("env", {}) and len(handler.get("apps", [])) == 1:
            return name, handler
    raise Failure(
        f'{", ".join(sites)} in "sites" would get no records: no handler has DNS_NAME in its "env" and one app in '
        '"apps", so there is no site to copy. See sites.md; nothing was changed'
    )


def app_template(apps: Any, app: str, names: list[str]) -> Any:
    """The app with {host} in place of its DNS names."""
    pattern = "|".join(rf"(?<![\w.-]){re.escape(name)}(?![\w-])" for name in names)
    template = json.loads(re.sub(pattern, "{host}", json.dumps(apps[app]), flags=re.IGNORECASE))

    if "{host}" not in json.dumps(template.get("checks")):
        raise Failure(
            f'the checks of {app} do not name {names[0]}, so a copy for "sites" would check the wrong site. Write an '
            "app for the other sites, as sites.md shows; nothing was changed"
        )
    if "{host}" not in template.get("version", "{host}"):
        del template["version"]
    # `copy` goes even if an entry has {host}: a copy of the folder without its database would look complete.
    template.pop("copy", None)
    return template
