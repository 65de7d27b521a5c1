"""The files that interfaces are read from, and the form of one interface."""

import re
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

# The text of each file, by its path in the repository.
Tree = dict[str, str]


@dataclass
class Interface:
    """Something that users rely on. Each fact is a permission or a guarantee, so widening an interface only adds facts."""

    name: str
    facts: set[str]
    # The interface that cannot be used without this one, such as the object of a required field.
    required_by: str | None = None


class Unreadable(Exception):
    """A source has a form that the checker does not understand."""


def setting(name: str, parent: str, is_required: bool, default: str | None, facts: set[str]) -> Interface:
    """A flag, key or field. One with a default is never required."""
    if is_required and default is None:
        return Interface(name, facts, parent)
    return Interface(name, facts | {"optional", "no default" if default is None else f"default {default}"})


def read_tree(root: Path) -> Tree:
    """Rust files come without their tests."""
    patterns = ["Makefile", "charts/strata/values.*", "charts/strata/monitoring/*.yaml", "crds/generated/*.yaml", "docs/src/reference/*.md"]
    patterns += [f"{folder}/**/src/**/*.rs" for folder in ("crds", "operator", "storage-node")]
    paths = sorted({path.relative_to(root) for pattern in patterns for path in root.glob(pattern)})
    return {
        str(path): re.split(r"\n#\[cfg\(test\)\]\nmod \w+ \{", (root / path).read_text("utf-8"))[0]
        for path in paths
        if "tests" not in path.with_suffix("").parts
    }


def below(tree: Tree, *prefixes: str) -> Tree:
    return {path: text for path, text in tree.items() if path.startswith(prefixes)}


def first(pattern: str, text: str) -> str | None:
    """The first group of the first match."""
    found = re.search(pattern, text)
    return found[1] if found else None


def one_line(text: str) -> str:
    return " ".join(text.split())


def resolve(tree: Tree, expression: str) -> str:
    """The definition of a Rust constant. Any other expression stays as it is."""
    if name := first(r"^(?:\w+::)*([A-Z][A-Z0-9_]+)$", expression):
        owner = first(r"([A-Z]\w*)::\w+$", expression)
        texts = [text.partition(f"impl {owner} {{")[2] if owner else text for text in tree.values()]
        values = {first(rf"const {name}: [^=]+=([^;]+);", text) for text in texts} - {None}
        if len(values) != 1:
            raise Unreadable(f"the constant {name} has {len(values)} definitions, and must have one")
        return resolve(tree, one_line(str(values.pop())))
    return expression


def stated_defaults(description: str) -> set[str]:
    """The sentences of a description that give a default which the code applies."""
    pattern = r"(?:Default:|By default,?|The default(?: is|(?= sets))) (.+?)(?:\.(?: |$)|$)"
    text = one_line(description)
    return {f"stated default {words}" for words in re.findall(pattern, text) + re.findall(r"\[default: (.+?)\]", text)}
