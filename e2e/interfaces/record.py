"""Compares what the tree offers with record.txt."""

import os
import sys
from pathlib import Path

from offered import offered
from tree import ROOT, Interface, Tree, Unreadable, read_tree

RECORD = Path(__file__).with_name("record.txt")
HEADER = "# What the branch main has offered: a name and its facts on each line. `UPDATE=1 e2e/interfaces/run` adds what is new.\n"
SEPARATOR = " | "
# The beginning of a fact, and the wider fact that implies it.
IMPLIED = {"value ": "any value", "optional with ": "optional"}

Record = dict[str, set[str]]


def parse(text: str) -> Record:
    record: Record = {}
    for line in text.splitlines():
        if line and not line.startswith("#"):
            name, *facts = line.split(SEPARATOR)
            record.setdefault(name, set()).update(facts)
    return record


def breaks(record: Record, today: dict[str, Interface]) -> list[str]:
    found = [f"{name} is new and required" for name, new in today.items() if name not in record and new.required_by in record]
    for name, facts in record.items():
        if name not in today:
            found.append(f"{name} is gone")
            continue
        now = today[name].facts
        lost = {fact for fact in facts - now if not any(fact.startswith(narrow) and wide in now for narrow, wide in IMPLIED.items())}
        if "optional" in lost:
            found.append(f"{name} has become required")
        elif lost:
            found.append(f"{name} has lost: {SEPARATOR.join(sorted(lost))}; it has: {SEPARATOR.join(sorted(now))}")
    return found


def check(tree: Tree, path: Path, is_update: bool) -> list[str]:
    """The complaints. The record is written only if nothing is broken, so that an update cannot hide a break."""
    try:
        record, today = parse(path.read_text("utf-8")), offered(tree)
    except Unreadable as error:
        return [f"{error}: extend e2e/interfaces to read it"]
    if broken := breaks(record, today):
        return [*broken, "These must keep working: see 'The record of interfaces' in docs/src/internals/testing.md"]
    grown = {name: interface.facts | record.get(name, set()) for name, interface in sorted(today.items())}
    if is_update:
        path.write_text(HEADER + "".join(SEPARATOR.join([name, *sorted(facts)]) + "\n" for name, facts in grown.items()), "utf-8")
        return []
    return [f"{name} offers more than is recorded: run UPDATE=1 e2e/interfaces/run" for name in grown if grown[name] != record.get(name)]


if __name__ == "__main__":
    sys.exit("\n".join(check(read_tree(ROOT), RECORD, os.environ.get("UPDATE") == "1")) or None)
