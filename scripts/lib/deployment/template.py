"""Fills in the web servers' configuration files in templates/.

<<name>>               a value
# for NAME ... # end   these lines once for each row of the list NAME, with that row's values
# insert FILE          another template
"""

from __future__ import annotations

import pathlib
import re
import textwrap
from collections.abc import Iterable
from typing import Any

TEMPLATES = pathlib.Path(__file__).parent / "templates"
HEADING = "# picored's deploy overwrites this file.\n\n"
LOOP = r"^[ \t]*# for (?P<list>\w+)\n(?P<body>.*?)^[ \t]*# end\n"
INSERT = r"^(?P<indent>[ \t]*)# insert (?P<file>\S+)\n"
VALUE = r"<<(?P<value>\w+)>>"


def render(name: str, values: dict[str, Any]) -> str:
    return fill((TEMPLATES / name).read_text(), values)


def fill(text: str, values: dict[str, Any]) -> str:
    """It takes one pass, so a value is never read as a template."""

    def replace(found: re.Match[str]) -> str:
        if found["list"]:
            return "".join(fill(found["body"], values | row) for row in values[found["list"]])
        if found["file"]:
            return textwrap.indent(render(found["file"], values), found["indent"])
        return str(values[found["value"]])

    return re.sub(f"{LOOP}|{INSERT}|{VALUE}", replace, text, flags=re.MULTILINE | re.DOTALL)


def rows(name: str, items: Iterable[object]) -> list[dict[str, object]]:
    return [{name: item} for item in items]
