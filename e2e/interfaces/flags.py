"""Subcommands and flags, from the types that derive clap's traits. The patterns rely on rustfmt's layout."""

import re
import textwrap
from collections.abc import Iterator
from dataclasses import dataclass
from os.path import commonprefix

from tree import Interface, Tree, Unreadable, first, one_line, resolve, setting, stated_defaults

PROGRAMS = {
    "kubectl-strata": "operator/kubectl/src/",
    "strata-follow": "storage-node/follow/src/",
    "strata-load": "storage-node/load/src/",
    "strata-node": "storage-node/src/",
    "strata-operator": "operator/src/",
}
DEFINITION = re.compile(
    r"\n#\[derive\([^)]*\b(Parser|Args|Subcommand|ValueEnum)\b(.*?)^(?:pub\S* )?(?:struct|enum) (\w+) \{\n(.*?)^\}", re.M | re.S
)
# Comments and attributes, a name, and then a field's type, a variant's type or a variant's fields.
MEMBER = re.compile(r"(.*?)^(?:pub\S* )?(?:r#)?(\w+)(?:: ([^\n]+)|\(([^\n]+)\)| \{\n(.*?)^\})?,$", re.M | re.S)


@dataclass
class Definition:
    path: str
    trait: str
    attributes: str
    name: str
    body: str


@dataclass
class Member:
    """A field or a variant."""

    name: str
    type: str
    body: str
    attributes: str
    description: str

    def option(self, key: str) -> str | None:
        return first(rf'\b{key} = ("[^"]*"|\'.\'|.+?)(?:, | ?\)\])', self.attributes)

    def has(self, key: str) -> bool:
        return bool(re.search(rf"[( ]{key}\b", self.attributes))

    def spellings(self, key: str) -> list[str]:
        """Its name on the command line, which the option `key` overrides, and its aliases."""
        derived = re.sub(r"_|(?<=[a-z])(?=[A-Z])", "-", self.name).lower()
        return [(self.option(key) or derived).strip('"'), *re.findall(r'alias = "(.+?)"', self.attributes)]


def members(body: str) -> Iterator[Member]:
    for head, name, field_type, variant_type, fields in MEMBER.findall(textwrap.dedent(body)):
        attributes = one_line(re.sub(r"(?m)^//.*", "", head))
        yield Member(name, field_type or variant_type, fields, attributes, " ".join(re.findall(r"(?m)^///(.*)", head)))


class CommandLines:
    def __init__(self, tree: Tree) -> None:
        self.tree = tree
        # The commands that clear `required_unless_present` on all their flags.
        self.relaxed: set[str] = set()
        self.definitions = [Definition(path, *found) for path, text in tree.items() for found in DEFINITION.findall(text)]

    def find(self, rust_type: str, user: Definition) -> Definition | None:
        """Of several types with one name, the one nearest to the file that uses it."""
        *modules, name = rust_type.split("<")[-1].rstrip(">").split("::")
        named = [found for found in self.definitions if found.name == name]
        in_module = [found for found in named if modules and re.search(rf"/{modules[-1]}[/.]", found.path)]
        return max(in_module or named, key=lambda found: len(commonprefix([found.path, user.path])), default=None)

    def walk(self, command: str, owner: Definition, body: str) -> Iterator[Interface]:
        if "rename_all" in owner.attributes:
            raise Unreadable(f"{owner.path}: {owner.name} uses rename_all")
        if "required_unless_present(Resettable::Reset)" in owner.attributes:
            self.relaxed.add(command)
        for member in members(body):
            if member.name[0].isupper():
                for name in member.spellings("name"):
                    yield Interface(f"{command} {name}", set())
                    yield from self.enter(f"{command} {name}", owner, member)
            elif member.has("flatten") or member.has("subcommand"):
                yield from self.enter(command, owner, member)
            else:
                yield from self.flag(command, owner, member)

    def enter(self, command: str, owner: Definition, member: Member) -> Iterator[Interface]:
        if not member.type:
            return self.walk(command, owner, member.body)
        if inner := self.find(member.type, owner):
            return self.walk(command, inner, inner.body)
        raise Unreadable(f"{owner.path}: the arguments {member.type} were not found")

    def flag(self, command: str, owner: Definition, member: Member) -> Iterator[Interface]:
        facts = stated_defaults(member.description)
        facts |= {
            f"{key} {value}" for key in ("env", "value_delimiter", "global", "default_missing_value") if (value := member.option(key))
        }
        facts |= {f"default if {condition}" for condition in re.findall(r"default_value_if\((.+?)\)", member.attributes)}
        if member.has("short"):
            facts.add("short -" + (member.option("short") or member.name[0]).strip("'"))
        facts.add("switch" if member.type == "bool" else "takes a value")
        if member.type.startswith("Vec<"):
            facts.add("repeats")
        default = member.option("default_value(?:_t)?") or (f"of {member.type}" if member.has("default_value_t") else None)
        if values := self.find(member.type, owner):
            for variant in members(values.body):
                facts |= {f"value {name}" for name in variant.spellings("name")}
                if default == f"of {member.type}" and "#[default]" in variant.attributes:
                    default = variant.spellings("name")[0]
        is_required = member.option("required") == "true" or not member.type.startswith(("Option<", "Vec<", "bool"))
        if others := first(r'required_unless_present(?:_any)? = (".+?"|\[.+?\])', member.attributes):
            is_required = command not in self.relaxed
            facts |= {f"optional with {other}" for other in re.findall(r"\w+", others)}
        for name in member.spellings("long"):
            shown = f"--{name}" if member.has("long") else name.upper()
            yield setting(f"{command} {shown}", command, is_required, default and resolve(self.tree, default).strip('"'), facts)


def flags(tree: Tree) -> Iterator[Interface]:
    lines = CommandLines(tree)
    for program, folder in PROGRAMS.items():
        for root in lines.definitions:
            if root.trait == "Parser" and root.path.startswith(folder):
                yield Interface(f"cli {program}", {"--version"} if "version" in root.attributes else set())
                yield from lines.walk(f"cli {program}", root, root.body)
