"""The operator's file and secrets, and each server's copy of them."""

from __future__ import annotations

import json
import pathlib
import re
from dataclasses import dataclass
from typing import Any

from . import Failure
from .json_edit import members_of, with_member

CONFIG = "/etc/picored.json"
BAD_CONFIGURATION = 78
# Contents by their path on a server.
Files = dict[str, bytes]


@dataclass
class Entry:
    """A server in "nodes"."""

    name: str
    address: str
    login: str = ""

    def has_host_name(self, host_name: str) -> bool:
        return host_name.split(".")[0].lower() == self.name.split(".")[0].lower()


@dataclass
class Wanted:
    entries: list[Entry]
    # The files for each server. A secret that is missing here stays as it is on the server.
    files: dict[str, Files]

    @staticmethod
    def read(file: pathlib.Path, listing: str) -> Wanted:
        """`listing` is the output of `picored __list`, which has checked the file."""
        text = file.read_bytes()
        config = settings({CONFIG: text})
        lines = [line.split(" ", 1) for line in listing.splitlines()]
        wanted = Wanted([], {})
        for name, address in (rest.rsplit(" ", 1) for kind, rest in lines if kind == "server"):
            wanted.entries.append(Entry(name, address.strip("-"), config["nodes"][name].get("ssh", "")))
            wanted.files[name] = {CONFIG: text}
            for path in (rest for kind, rest in lines if kind == "secret"):
                for folder in file.parent, file.parent / name:
                    if (copy := folder / pathlib.PurePath(path).name).is_file():
                        wanted.files[name][path] = copy.read_bytes()
        if not wanted.entries:
            raise without_nodes(file)
        if "node" in config and len(wanted.entries) > 1:
            raise Failure(f'{file} sets "node", which would give all servers one name: remove that key')
        return wanted


def parsed(text: bytes, kind: type) -> Any:
    """Parses JSON of this kind. A missing or damaged file counts as empty."""
    try:
        value = json.loads(text)
    except ValueError:
        value = None
    return value if isinstance(value, kind) else kind()


def settings(files: Files) -> Any:
    return parsed(files.get(CONFIG, b""), dict)


def expanded(files: Files, section: str) -> dict[str, Any]:
    """The entries of a section such as "apps", with a copy of each template for each site."""
    config, entries = settings(files), {}
    for name, entry in members_of(config.get(section), dict).items():
        if "{site}" not in name:
            entries[name] = entry
            continue
        for site, names in members_of(config.get("sites"), str).items():
            if words := " ".join(re.findall(r"[\w.*-]+", names)):
                entries[for_site(name, site, words)] = json.loads(for_site(json.dumps(entry), site, words))
    return entries


def for_site(text: str, site: str, names: str) -> str:
    """Fills in a template for one site, as src/config/sites.rs does."""
    return text.replace("{site}", site).replace("{host}", names.split()[0].rstrip(".")).replace("{names}", names)


def entries_in(config: Any) -> list[Entry]:
    """The servers of a file that picored has not checked."""
    nodes, entries = config.get("nodes"), []
    for name, node in nodes.items() if isinstance(nodes, dict) else []:
        if isinstance(node, dict) and not name.startswith("//"):
            addresses = node.get("publish") or ""
            address = addresses[0] if isinstance(addresses, list) else addresses
            entries.append(Entry(name, str(address), str(node.get("ssh", ""))))
    return entries


def read_entries(file: pathlib.Path, skipped: set[str]) -> list[Entry]:
    try:
        config = json.loads(file.read_bytes())
    except ValueError as error:
        raise Failure(f"{file} is not valid JSON: {error}", BAD_CONFIGURATION) from None
    if not isinstance(config, dict) or not (entries := entries_in(config)):
        raise without_nodes(file)
    return [entry for entry in entries if entry.name not in skipped]


def without_nodes(file: pathlib.Path) -> Failure:
    return Failure(f'{file} has no "nodes": list the servers there, as picored init --nodes does')


def secret_paths(files: Files) -> list[str]:
    config = settings(files)
    paths = [config.get("keys_file"), *(one.get("env_file") for one in expanded(files, "handlers").values())]
    return sorted({path for path in paths if isinstance(path, str)})


def unchecked_listing(file: pathlib.Path) -> str:
    """What `picored __list` would print, for work that does not install the file."""
    lines = [f"server {entry.name} {entry.address or '-'}" for entry in read_entries(file, set())]
    return "\n".join(lines + [f"secret {path}" for path in secret_paths({CONFIG: file.read_bytes()})])


def gossip_keys(files: Files) -> list[str]:
    """The gossip keys. The first one encrypts."""
    config = settings(files)
    return list(config.get("keys") or parsed(files.get(config.get("keys_file"), b""), list))


def with_keys(files: Files, keys: list[str]) -> Files:
    if not keys or keys == gossip_keys(files):
        return files
    if path := settings(files).get("keys_file"):
        return {**files, path: json.dumps(keys).encode()}
    return {**files, CONFIG: with_member(files[CONFIG], "keys", keys)}
