"""Changes parts of a valid JSON text. The rest keeps its layout, so that the positions in picored's messages fit."""

import json
from collections.abc import Iterator
from typing import Any

DECODER = json.JSONDecoder()
BETWEEN_VALUES = " \t\r\n:,"


def with_member(content: bytes, key: str, value: Any) -> bytes:
    """Sets a key of the outermost object. A new key goes on the first line."""
    text, written = content.decode(), json.dumps(value, ensure_ascii=False)
    spans = dict(members(text))
    if key in spans:
        return (text[: spans[key].start] + written + text[spans[key].stop :]).encode()

    start = text.index("{") + 1
    comma = "," if spans else ""
    return f"{text[:start]} {json.dumps(key)}: {written}{comma}{text[start:]}".encode()


def with_strings(content: bytes, replacements: dict[str, str]) -> bytes:
    """Replaces whole strings, at any depth."""
    text, parts, position = content.decode(), [], 0
    while (start := text.find('"', position)) >= 0:
        string, end = DECODER.raw_decode(text, start)
        parts.append(text[position:start])
        parts.append(json.dumps(replacements[string]) if string in replacements else text[start:end])
        position = end
    return "".join([*parts, text[position:]]).encode()


def members_of(section: Any, kind: type) -> dict[str, Any]:
    """Leaves out the comments of a parsed object, and what is damaged in a server's file."""
    items = section.items() if isinstance(section, dict) else {}.items()
    return {name: value for name, value in items if isinstance(value, kind) and not name.startswith("//")}


def members(text: str) -> Iterator[tuple[str, range]]:
    """Each key of the outermost object, and where its value is."""
    position = next_token(text, text.index("{") + 1)
    while text[position] != "}":
        key, position = DECODER.raw_decode(text, position)
        start = next_token(text, position)
        _, end = DECODER.raw_decode(text, start)
        yield key, range(start, end)
        position = next_token(text, end)


def next_token(text: str, position: int) -> int:
    while text[position] in BETWEEN_VALUES:
        position += 1
    return position
