"""Writes the files of this folder. Run it here, with pyarrow and pandas installed."""

import datetime as dt
import json
import uuid
from decimal import Decimal

import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq

strings = pa.table({"key": ["a", "b", "c"], "value": ["first", "", "third"], "ttl_seconds": [60, None, 1]})
for codec in ["none", "snappy", "zstd", "gzip", "lz4", "brotli"]:
    pq.write_table(strings, f"{codec}.parquet", compression=codec, row_group_size=2, write_page_checksum=True)

types = {
    "key": [-7],
    "bool": [True],
    "u64": pa.array([2**64 - 1], pa.uint64()),
    "f32": pa.array([0.1], pa.float32()),
    "f64": [-2.0],
    "price": [Decimal("-0.50")],
    "whole": [Decimal("120")],
    "bytes": [b"\xff\x00"],
    "uuid": pa.array([uuid.UUID(int=255).bytes], pa.uuid()),
    "date": [dt.date(1815, 12, 10)],
    "time": [dt.time(10, 20, 30)],
    "utc": pa.array([-1], pa.timestamp("ns", "UTC")),
    "local": [dt.datetime(2026, 3, 1, 12, 0, 0, 500000)],
    "null": [None],
}
pq.write_table(pa.table(types), "types.parquet")

frame = {
    "id": [7, 8, 9],
    "name": pd.Categorical(["Ada", None, "Grace"]),
    "ttl": [60, None, 1.5],
    "until": pd.to_datetime(["2030-01-01", None, "2030-01-02"]),
}
pd.DataFrame(frame, index=[5, 1, 2]).to_parquet("pandas.parquet")

mistakes = {"key": ["a"], "tags": [["x"]], "millis": [1893456000000], "ttl_seconds": [1], "expires_at": [1]}
pq.write_table(pa.table(mistakes), "mistakes.parquet")

# As Spark writes: a folder for each partition, and timestamps as INT96.
users = pa.table({"key": ["ada", "grace"], "city": ["São Paulo", None], "seen": [dt.datetime(2026, 3, 1)] * 2})
pq.write_to_dataset(users, "users", ["city"], basename_template="part-{i}.parquet", use_deprecated_int96_timestamps=True)
open("users/_SUCCESS", "w").close()

# Parquet has no durations: only the writer's own metadata tells them from integers. The float is NaN, not null.
half_hour = [dt.timedelta(minutes=30), None]
durations = {unit: pa.array(half_hour, pa.duration(unit)) for unit in ["s", "ms", "us", "ns"]}
pq.write_table(pa.table({"key": ["a", "b"], **durations, "float": [1800.0, float("nan")]}), "durations.parquet")

intervals = pa.table({"key": ["a", "b"], "ttl": [1_800_000_000, None], "months": pa.array([1, None], pa.int32())})
types = {"key": "string", "ttl": "interval day to second", "months": "interval year to month"}
schema = {"type": "struct", "fields": [{"name": name, "type": kind, "nullable": True, "metadata": {}} for name, kind in types.items()]}
with pq.ParquetWriter("spark-intervals.parquet", intervals.schema, store_schema=False) as writer:
    writer.write_table(intervals)
    writer.add_key_value_metadata({"org.apache.spark.sql.parquet.row.metadata": json.dumps(schema)})

# pandas stores evenly spaced ids as their range, and not as a column.
indexed = pa.Table.from_pandas(pd.DataFrame({"name": ["a", "b", "c"]}, index=pd.RangeIndex(30, 0, -10, name="id")))
pq.write_table(indexed, "range-index.parquet", row_group_size=2)
pq.write_table(indexed.slice(1), "range-index-part.parquet")
