"""How a site is released: its entry in picored.releases.json, and what the command line puts in its place."""

from __future__ import annotations

import difflib
import json
import os
import pathlib
import re
from dataclasses import dataclass, field
from typing import Any

from .. import Failure
from ..json_edit import members_of
from ..wanted import BAD_CONFIGURATION, Files, expanded

IN_CURRENT = "/current/.version"
TEXTS, LISTS = ("from", "to", "before", "run", "user"), ("exclude", "shared", "caches")


@dataclass
class Recipe:
    to: str
    # The operator's folder, which is the key "from" in the file.
    source: str = ""
    before: str = ""
    run: str = ""
    quick: bool = False
    exclude: list[str] = field(default_factory=list)
    # In `shared` and `caches`, a folder ends with a slash.
    shared: list[str] = field(default_factory=list)
    caches: list[str] = field(default_factory=list)
    user: str = "www-data"
    # The entry's name in picored.releases.json. It is empty for a recipe from the command line alone.
    site: str = ""

    def is_cached(self, file: str) -> bool:
        """Whether the file belongs to a cache. An .htaccess there does not, because Apache needs its rules."""
        return file.startswith(tuple(self.caches)) and not file.endswith("/.htaccess")


def file_beside(config: pathlib.Path) -> pathlib.Path:
    return config.with_name(f"{config.stem}.releases.json")


def roots_in(files: Files) -> dict[str, str]:
    """The folder of each app whose `version` is in a release."""
    versions = {name: str(app.get("version", "")) for name, app in expanded(files, "apps").items()}
    return {name: path.removesuffix(IN_CURRENT) for name, path in versions.items() if path.endswith(IN_CURRENT)}


def choose(config: pathlib.Path, files: Files, site: str | None, to: str | None) -> Recipe:
    """The recipe for --site or --to. With a single site, neither is needed."""
    known = read(file_beside(config))
    if to is not None:
        if problem := problem_with_root(to):
            raise Failure(f"--to {to}: {problem}", 64)
        return next((recipe for recipe in known.values() if recipe.to == to.rstrip("/")), Recipe(to.rstrip("/")))

    for app, root in roots_in(files).items():
        if all(recipe.to != root for recipe in known.values()) and not problem_with_root(root):
            known.setdefault(app, Recipe(root))

    if not known:
        raise Failure(f"name the site's folder on the servers with --to DIR, or in {file_beside(config)}", 64)
    if site is None and len(known) == 1:
        [site] = known
    if site is None or site not in known:
        raise Failure(f"choose one of these with --site: {', '.join(known)}", 64)
    return known[site]


def read(file: pathlib.Path) -> dict[str, Recipe]:
    try:
        sites = json.loads(file.read_bytes(), object_pairs_hook=without_repeats)
    except FileNotFoundError:
        return {}
    except ValueError as error:
        raise Failure(f"{file} is not valid JSON: {error}", BAD_CONFIGURATION) from None

    entries = members_of(sites, object)
    if not isinstance(sites, dict) or not all(isinstance(entry, dict) for entry in entries.values()):
        example = '{ "web": { "from": "site", "to": "/var/www/site" } }'
        raise Failure(f"{file} must have an object for each site, as in {example}", BAD_CONFIGURATION)

    entries = {site: members_of(entry, object) for site, entry in entries.items()}
    if problems := [f"\n  {site}.{problem}" for site, entry in entries.items() for problem in problems_in(entry)]:
        raise Failure(f"nothing was changed, because of {file}:{''.join(problems)}", BAD_CONFIGURATION)

    recipes = {site: recipe_of(site, entry, file.parent) for site, entry in entries.items()}
    if len({recipe.to for recipe in recipes.values()}) < len(recipes):
        raise Failure(f'{file}: two sites have the same "to"; give each its own folder', BAD_CONFIGURATION)
    return recipes


def without_repeats(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    members: dict[str, Any] = {}
    for key, value in pairs:
        if key in members_of(members, object):
            raise ValueError(f'"{key}" appears twice in one object')
        members[key] = value
    return members


def recipe_of(site: str, entry: dict[str, Any], folder: pathlib.Path) -> Recipe:
    recipe = Recipe(site=site, **{key: value for key, value in entry.items() if key != "from"})
    recipe.to = recipe.to.rstrip("/")
    recipe.caches = [path.rstrip("/") + "/" for path in recipe.caches]
    if entry.get("from"):
        recipe.source = str(folder / os.path.expanduser(entry["from"]))
    return recipe


def problems_in(entry: dict[str, Any]) -> list[str]:
    problems = [f"{key}: {problem}" for key, value in entry.items() if (problem := problem_with_type(key, value))]
    if problems:
        return problems
    if problem := problem_with_root(entry.get("to", "")):
        problems.append(f"to: {problem}")

    earlier: list[str] = []
    for key in "shared", "caches":
        for path in entry.get(key, []):
            folder = path.removesuffix("/") + "/"
            if {"", ".", "..", ".version"} & set(folder[:-1].split("/")) or re.search(r"[\n*?\\]", path):
                problems.append(f'{key}: "{path}" must be a path within the site, such as "public/uploads/"')
            elif any(folder.startswith(other) or other.startswith(folder) for other in earlier):
                problems.append(f'{key}: "{path}" overlaps another path of "shared" or "caches"; remove one')
            earlier.append(folder)
    return problems


def problem_with_type(key: str, value: Any) -> str:
    if key in TEXTS:
        return "" if is_text(value) else "must be a string"
    if key in LISTS:
        return "" if isinstance(value, list) and all(map(is_text, value)) else "must be a list of strings"
    if key == "quick":
        return "" if isinstance(value, bool) else "must be true or false"

    keys = [*TEXTS, *LISTS, "quick"]
    near = difflib.get_close_matches(key, keys, n=1)
    return f'unknown key; did you mean "{near[0]}"?' if near else f"unknown key; there are {', '.join(keys)}"


def is_text(value: Any) -> bool:
    return isinstance(value, str) and "\0" not in value


def problem_with_root(root: str) -> str:
    if not re.fullmatch(r"(/[\w-][\w.-]*){2,}/?", root, re.ASCII):
        return "name a folder on the servers, such as /var/www/www.example.com"
    if os.path.basename(root.rstrip("/")) in ("current", "releases"):
        return "name the folder above it, in which deploy makes current and releases"
    return ""
