"""A server as deploy finds it."""

from dataclasses import dataclass, field
from typing import Any

from .wanted import Files, settings


@dataclass
class Facts:
    """The function `facts` in deploy-here explains the strings."""

    host_name: str = ""
    arch: str = ""
    program: str = ""
    release: str = ""
    user: str = "root"
    supervisor: str = ""
    offered: str = ""
    unfinished: str = ""
    mailed: str = ""
    files: Files = field(default_factory=dict)
    # From `picored members --json`. Empty if no daemon answers.
    members: list[Any] = field(default_factory=list)

    def is_called(self, name: str) -> bool:
        """Whether picored has this name there, or would take it."""
        running = [member["name"] for member in self.members if member["self"]]
        if own := running[0] if running else settings(self.files).get("node"):
            return bool(own == name)
        return self.host_name.split(".")[0].lower() == name.split(".")[0].lower()

    def peers(self) -> set[str]:
        """The running members, including itself."""
        return {member["name"] for member in self.members if member["state"] in ("alive", "suspect")}
