"""Edits the real sources in memory, one change at a time, and checks the verdict and what an update does to the record."""

import copy
import json
import sys
import tempfile
from pathlib import Path

from offered import parse_yaml
from record import RECORD, check, parse
from tree import ROOT, Tree, read_tree

TREE = read_tree(ROOT)
SETTINGS = "operator/src/settings.rs"
CONFIGURATION, METRICS, COMMANDS = (f"docs/src/reference/{page}.md" for page in ("configuration", "metrics", "commands"))


def edit(path: str, old: str, new: str) -> Tree:
    assert old in TREE[path], f"{path} no longer contains {old!r}: choose another edit"
    return {path: TREE[path].replace(old, new)}


def edit_field(name: str, **changes: object) -> Tree:
    """Sets keys in the schema of a KVCluster's field. None removes a key, and a dictionary extends it."""
    path = "crds/generated/kvclusters.yaml"
    crd = copy.deepcopy(parse_yaml(TREE[path]))
    field = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    for key in name.split("."):
        field = field["properties"][key]
    for key, value in changes.items():
        if value is None:
            del field[key]
        else:
            field[key] = field[key] | value if isinstance(value, dict) else value
    return {path: json.dumps(crd)}


BREAKS = {
    "--lease is gone": edit(SETTINGS, "pub lease:", "pub lock:"),
    "--status-port has lost: default 8080": edit(SETTINGS, "8080", "8081"),
    '--log has lost: env "STRATA_LOG"': edit(SETTINGS, "STRATA_LOG", "LOG"),
    "--log has become required": edit(SETTINGS, ', default_value = "info"', ""),
    "--extra is new and required": edit(SETTINGS, "struct Settings {\n", "struct Settings {\n    #[arg(long)]\n    extra: u8,\n"),
    "standalone --bucket has become required": edit("storage-node/src/cli/standalone/arguments.rs", "Resettable::Reset", '"config"'),
    "uses rename_all": edit(SETTINGS, "#[command(version", '#[command(rename_all = "lower", version'),
    "cut-over --from is gone": edit("storage-node/follow/src/main.rs", "CutOver", "Switch"),
    "--output has lost: value json": edit("operator/kubectl/src/terminal.rs", "    Json,\n", ""),
    "--table has lost: default default": edit("crds/src/cluster/mirror.rs", '&str = "default"', '&str = "main"'),
    "SOURCE_PASSWORD is gone": edit("storage-node/client/src/endpoint.rs", "SOURCE_PASSWORD", "PASSWORD"),
    'zone has lost: env "STRATA_ZONE"': edit(CONFIGURATION, "STRATA_ZONE", "ZONE"),
    "limits.connections has lost: default 10000": edit(CONFIGURATION, "| 10000 |", "| 100 |"),
    "node.archive has become required": edit(CONFIGURATION, "This section is optional.", ""),
    "Raft.tick_millis has lost: default 50": edit("storage-node/src/config.rs", "tick_millis: 50", "tick_millis: 60"),
    "DEFAULT_REQUESTS has lost": edit("operator/src/names.rs", "512Mi", "1Gi"),
    "spec.storage.size is gone": edit_field("spec.storage", properties=None),
    "spec.nodes has lost: type integer": edit_field("spec.nodes", type="string"),
    "spec.leases has lost: default true": edit_field("spec.leases", default=False),
    "spec.repair.after has lost: own default": edit_field("spec.repair.after", default="1m"),
    "spec.featureLevel has lost: no default": edit_field("spec.featureLevel", default=1),
    "blockCache has lost: stated default 35%": edit_field("spec.limits.blockCache", description="Default: 20% of the node's memory."),
    "volumes has lost: value Delete": edit_field("spec.deletionPolicy.volumes", enum=["Retain"]),
    "spec.image has lost: any value": edit_field("spec.image", enum=["strata"]),
    "spec.image has become required": edit_field("spec", required=["image"]),
    "spec.extra is new and required": edit_field("spec", required=["extra"], properties={"extra": {"type": "string"}}),
    "strata.logLevel is gone": edit("charts/strata/values.schema.json", "logLevel", "level"),
    "strata.replicas has lost: default 1": edit("charts/strata/values.yaml", "replicas: 1", "replicas: 2"),
    "strata_keys is gone": edit(METRICS, "`strata_keys`", "`strata_rows`"),
    "has lost: label access": edit(METRICS, "family, access", "family"),
    "StrataClusterDown is gone": edit("charts/strata/monitoring/rules.yaml", "StrataClusterDown", "StrataDown"),
    "GET /v1/report is gone": edit("storage-node/node-api/src/lib.rs", "/v1/report", "/v2/report"),
    "strata-operator GET /readyz is gone": edit("operator/src/probes.rs", "/readyz", "/ready"),
    "GETBIT is gone": edit(COMMANDS, "`GETBIT", "`BIT"),
    "CLIENT has lost: KILL": edit(COMMANDS, "CLIENT KILL", "CLIENT END"),
    "make book is gone": edit("Makefile", "\nbook:", "\nmanual:"),
}

WIDENINGS = {
    "a string becomes int-or-string": edit_field("spec.version", **{"type": None, "x-kubernetes-int-or-string": True}),
    "an enum grows": edit_field("spec.deletionPolicy.volumes", enum=["Retain", "Delete", "Extra"]),
    "an enum becomes a string": edit_field("spec.deletionPolicy.volumes", enum=None),
    "a required field gets a default": edit_field("spec.version", default="1.0.0"),
    "an object's default gets a field": edit_field("spec.repair", default={"extra": 1}, properties={"extra": {"default": 1}}),
    "a new optional object has a required field": edit_field("spec", properties={"extra": {"required": ["a"], "properties": {"a": {}}}}),
    "a renamed flag keeps an alias": edit(SETTINGS, 'long, env = "STRATA_LEASE"', 'long = "lock", alias = "lease", env = "STRATA_LEASE"'),
    "a metric gets a label": edit(METRICS, "family, access", "family, access, extra"),
}


def check_change(name: str, tree: Tree, record: Path) -> None:
    before = RECORD.read_text("utf-8")
    record.write_text(before, "utf-8")
    if name in BREAKS:
        said = check(tree, record, is_update=True)
        assert any(name in line for line in said), f"the checker said {said}"
        assert record.read_text("utf-8") == before, "the update changed the record"
        return
    said = check(tree, record, is_update=False)
    assert said and all("run UPDATE=1" in line for line in said), f"the checker said {said}"
    assert not check(tree, record, is_update=True) and not check(tree, record, is_update=False), "the update did not settle it"
    after = parse(record.read_text("utf-8"))
    assert all(facts <= after[key] for key, facts in parse(before).items()), "the update removed a fact"
    assert check(TREE, record, is_update=False), "narrowing it again passes"


def main() -> int:
    changes, failed = BREAKS | WIDENINGS, 0
    with tempfile.TemporaryDirectory() as folder:
        for name, files in changes.items():
            try:
                check_change(name, TREE | files, Path(folder, "record.txt"))
                print(f"ok {name}")
            except AssertionError as error:
                print(f"FAIL {name}: {error}")
                failed += 1
    print(f"{len(changes) - failed} passed, {failed} failed, 0 skipped")
    return min(failed, 1)


if __name__ == "__main__":
    sys.exit(main())
