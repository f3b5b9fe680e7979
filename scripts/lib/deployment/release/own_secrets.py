"""Recognises picored's file and its secrets in a site's folder, where a shared repository puts them."""

from __future__ import annotations

import os
import pathlib
import re

from ..wanted import CONFIG, Files, Wanted, gossip_keys, secret_paths
from .recipe import file_beside

# The name that `picored init` gives the file with the DNS provider's token.
DNS_SECRETS = "dns.env"


class OwnSecrets:
    def __init__(self, config: pathlib.Path, wanted: Wanted, on_servers: list[Files]) -> None:
        """It also learns the secrets `on_servers`, because a CI job may have none beside its file."""
        copies = [*wanted.files.values(), *on_servers]
        self.keys = {key.encode() for files in copies for key in gossip_keys(files)}
        self.contents = {text.strip() for files in copies for path, text in files.items() if path != CONFIG} - {b""}

        self.folders = {os.path.realpath(config.parent / name) for name in ["", *wanted.files]}
        names = {config.name, file_beside(config).name, DNS_SECRETS}
        names |= {os.path.basename(path) for files in copies for path in secret_paths(files)}
        # The pattern also matches the backup copies that editors and `init` leave.
        self.names = re.compile(rf"[.#]?({'|'.join(map(re.escape, names))})(\W.*)?")

    def include(self, path: str, beginning: bytes) -> bool:
        """Whether the file at `path`, whose content has this `beginning`, is one of picored's secrets."""
        folder, name = os.path.split(path)
        if name == DNS_SECRETS or (self.names.fullmatch(name) and os.path.realpath(folder) in self.folders):
            return True
        return beginning.strip() in self.contents or any(key in beginning for key in self.keys)
