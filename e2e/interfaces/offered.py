"""All interfaces of a tree. Other gates hold the reference pages and the CRDs equal to their sources."""

import json
import re
from collections.abc import Iterator
from functools import cache
from typing import Any

import yaml
from flags import flags
from tree import Interface, Tree, below, first, one_line, resolve, setting, stated_defaults

# The constants behind defaults that no schema or flag declares: a pattern of names for each file.
DEFAULT_CONSTANTS = {
    "operator/src/limits.rs": "KEEP_BACKUPS_FOR|SPLIT_ABOVE_BYTES",
    "operator/src/names.rs": r"DEFAULT_\w+|PORT_\w+",
    "operator/src/resources/rehearsal.rs": "TIMEOUT_MILLIS|MEMORY_LIMIT",
    "operator/src/resources/stateful_set.rs": "USER",
    "storage-node/node-api/src/sizing.rs": r"FIXED|\w+_BYTES_MAX",
}


@cache
def parse_yaml(text: str) -> Any:
    return yaml.load(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader))


def rows(page: str) -> list[list[str]]:
    """The cells of each table row that begins with a name in backticks."""
    lines = [line.replace("`", "") for line in page.splitlines() if line.startswith("| `")]
    return [[cell.strip() for cell in re.split(r"(?<!\\)\|", line)[1:-1]] for line in lines]


def accepted(schema: Any) -> set[str]:
    """The types and values that a JSON schema allows."""
    declared = schema.get("type", [])
    types = {declared} if isinstance(declared, str) else set(declared)
    if schema.get("x-kubernetes-int-or-string"):
        types |= {"integer", "string"}
    if "number" in types:
        types.add("integer")
    facts = {f"type {name}" for name in types} | {f"value {value}" for value in schema.get("enum", []) if value is not None}
    if "enum" not in schema and types & {"string", "integer"}:
        facts.add("any value")
    if schema.get("x-kubernetes-preserve-unknown-fields"):
        facts.add("any field")
    return facts.union(*map(accepted, schema.get("anyOf", []) + schema.get("oneOf", [])))


def fields(parent: str, schema: Any, defaults: Any) -> Iterator[Interface]:
    """Everything below a schema. `defaults` is the value of `parent` when a user leaves it out."""
    for key, field in schema.get("properties", {}).items():
        name, default = f"{parent}.{key}", (defaults or {}).get(key, field.get("default"))
        # An object's default is recorded field by field, so that the object can get more fields.
        shown = None if default is None else "{}" if "properties" in field else json.dumps(default, sort_keys=True)
        facts = accepted(field) | (set() if default not in (None, "", []) else stated_defaults(field.get("description", "")))
        if key in (defaults or {}) and "properties" not in field and "default" in field:
            facts.add(f"own default {json.dumps(field['default'], sort_keys=True)}")
        yield setting(name, parent, key in schema.get("required", []), shown, facts)
        yield from fields(name, field, default)
    for key, mark in (("items", "[]"), ("additionalProperties", "{}")):
        if isinstance(schema.get(key), dict):
            yield Interface(parent + mark, accepted(schema[key]))
            yield from fields(parent + mark, schema[key], None)


def resources(tree: Tree) -> Iterator[Interface]:
    for text in below(tree, "crds/generated/").values():
        spec = parse_yaml(text)["spec"]
        names = spec["names"]
        facts = {f"name {name}" for name in [names["plural"], *names.get("shortNames", []), *names.get("categories", [])]}
        facts |= {f"group {spec['group']}", spec["scope"]}
        for version in spec["versions"]:
            if version["served"]:
                name = f"crd {version['name']} {names['kind']}"
                yield Interface(name, facts | {f"subresource {key}" for key in version.get("subresources", {})})
                yield from fields(name, version["schema"]["openAPIV3Schema"], None)


def chart(tree: Tree) -> Iterator[Interface]:
    yield Interface("chart strata", set())
    yield from fields("chart strata", json.loads(tree["charts/strata/values.schema.json"]), parse_yaml(tree["charts/strata/values.yaml"]))


def configuration(tree: Tree) -> Iterator[Interface]:
    for section in tree["docs/src/reference/configuration.md"].split("\n## "):
        title = first(r"^`\[(\w+)\]`", section)
        parent, keys = f"config node.{title}" if title else "config node", rows(section)
        is_required = "This section is optional." not in section and any(row[1] == "required" for row in keys)
        yield setting(parent, "config node", is_required, None, set())
        for key, default, variable, meaning in keys:
            facts = {f'env "{variable}"'} | {f"value {value}" for value in re.findall(r"\. ([A-Z]\w+): ", meaning)}
            stated = None if default.split(",")[0] in ("required", "none") else default
            yield setting(f"{parent}.{key}", parent, default == "required", stated, facts)
    for variable in re.findall(r'variable: "(\w+)"', "".join(text for path, text in tree.items() if path.endswith("/src/endpoint.rs"))):
        yield Interface(f"env strata-follow {variable}", set())


def code_defaults(tree: Tree) -> Iterator[Interface]:
    """The expressions that the code applies, since a description can stay the same while they change."""
    found = [
        pair for path, names in DEFAULT_CONSTANTS.items() for pair in re.findall(rf"const ({names}): [^=]+=([^;]+);", tree.get(path, ""))
    ]
    found += re.findall(r"(\w+): (percent\(\d+\))", tree.get("storage-node/node-api/src/sizing.rs", ""))
    source = "".join(below(tree, "storage-node/src/config").values())
    found += re.findall(r"(?s)fn (default_\w+)\(\)[^{]+\{(.+?)\n\}", source)
    found += re.findall(r"enum (\w+) \{[^}]*?#\[default\]\s+(\w+)", source)
    for name, body in re.findall(r"(?s)impl Default for (\w+) \{(.+?)\n\}", source):
        found += [(f"{name}.{key}", value) for key, value in re.findall(r"(\w+): ([^,}]+)", body)]
        for keys, values in re.findall(r"let \[(.+?)\] = \[(.+?)\]", body):
            found += [(f"{name}.{key}", value) for key, value in zip(keys.split(", "), values.split(", "), strict=True)]
    for name, value in found:
        yield Interface(f"code {name}", {f"default {resolve(tree, one_line(value))}"})


def monitoring(tree: Tree) -> Iterator[Interface]:
    for name, kind, labels, _ in rows(tree["docs/src/reference/metrics.md"]):
        yield Interface(f"metric {name}", {kind} | {f"label {label}" for label in labels.split(", ") if label})
    for group in parse_yaml(tree["charts/strata/monitoring/rules.yaml"])["groups"]:
        for rule in group["rules"]:
            name = f"alert {rule['alert']}" if "alert" in rule else f"metric {rule['record']}"
            yield Interface(name, {f"label {key}={value}" for key, value in rule.get("labels", {}).items()})


def routes(tree: Tree) -> Iterator[Interface]:
    # The handler tells apart the routers that serve one path, such as `/healthz` before and after the start.
    source = "".join(below(tree, "storage-node/src/").values())
    for path, method, handler in re.findall(r"\.route\(\s*(\S+),\s+(get|post|put|delete)\((\w*)", source):
        yield Interface(f"route strata-node {method.upper()} " + resolve(tree, path).strip('"'), {f"handler {handler}"})
    for route in re.findall(r'starts_with\(b"([A-Z]+ /\S*) "\)', "".join(below(tree, "operator/src/").values())):
        yield Interface(f"route strata-operator {route}", set())


def commands(tree: Tree) -> Iterator[Interface]:
    """Each command, with its subcommands and the keywords of its syntax."""
    for usage, *_ in rows(tree["docs/src/reference/commands.md"]):
        name, *words = re.findall(r"\b[A-Z][A-Z0-9_-]*\b", usage)
        yield Interface(f"command {name}", set(words))


def make_targets(tree: Tree) -> Iterator[Interface]:
    for name, description in re.findall(r"(?m)^([a-z0-9-]+):.*## (.*)", tree["Makefile"]):
        yield Interface(f"make {name}", {f"variable {variable}" for variable in re.findall(r"([A-Z_]+)=", description)})
    for name, body in re.findall(r"(?m)^([a-z0-9-]+):.*## .*((?:\n\t.*)+)", tree["Makefile"]):
        yield Interface(f"make {name}", {f"default {key}={value}" for key, value in re.findall(r"\$\(or \$\((\w+)\),(\w+)\)", body)})


def offered(tree: Tree) -> dict[str, Interface]:
    found: dict[str, Interface] = {}
    for read in (flags, configuration, code_defaults, resources, chart, monitoring, routes, commands, make_targets):
        for interface in read(tree):
            # A bare bar separates facts in the record.
            interface.facts = {fact.replace("|", "\\|") for fact in interface.facts}
            found.setdefault(interface.name, interface).facts |= interface.facts
    return found
