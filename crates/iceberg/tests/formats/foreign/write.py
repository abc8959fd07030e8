"""Writes the files beside it with PyIceberg, and copies the manifest with other codecs. Run it in this directory."""

import io
import json
import zlib
from pathlib import Path

import fastavro
import pyarrow
from pyiceberg.io.pyarrow import PyArrowFileIO
from pyiceberg.manifest import DataFile, FileFormat, ManifestEntry, ManifestEntryStatus, write_manifest, write_manifest_list
from pyiceberg.partitioning import PartitionSpec
from pyiceberg.schema import Schema
from pyiceberg.typedef import Record

CODECS = {
    "null": lambda block: block,
    "zstandard": lambda block: pyarrow.compress(block, "zstd", asbytes=True),
    "snappy": lambda block: pyarrow.compress(block, "snappy", asbytes=True) + zlib.crc32(block).to_bytes(4),
}


def encoded(schema, value):
    fastavro.schemaless_writer(out := io.BytesIO(), schema, value)
    return out.getvalue()


file = DataFile.from_args(
    content=0,
    file_path="s3://lake/a.parquet",
    file_format=FileFormat.PARQUET,
    partition=Record(),
    record_count=3,
    file_size_in_bytes=700,
    column_sizes={1: 40},
    value_counts={1: 3},
    null_value_counts={1: 2},
    nan_value_counts={1: 1},
    lower_bounds={1: b"a"},
    upper_bounds={1: b"z"},
    split_offsets=[4],
)
with write_manifest(2, PartitionSpec(), Schema(), PyArrowFileIO().new_output("deflate.avro"), 77, "deflate") as manifest:
    manifest.add_entry(ManifestEntry.from_args(status=ManifestEntryStatus.ADDED, data_file=file))
with write_manifest_list(2, PyArrowFileIO().new_output("list.avro"), 77, None, 5, "deflate") as manifests:
    manifests.add_manifests([manifest.to_manifest_file()])

# The copies have their fields in reverse order, and one that no version of the spec has.
reader = fastavro.reader(io.BytesIO(Path("deflate.avro").read_bytes()))
schema = json.loads(reader.metadata["avro.schema"], object_hook=lambda it: {key: it[key] for key in it if key != "doc"})
schema["fields"] = [{"name": "more", "type": {"type": "map", "values": "double"}}, *reversed(schema["fields"])]
block = encoded(schema, {**next(reader), "more": {"a": 1.5}})
for codec, compress in CODECS.items():
    headers = encoded({"type": "map", "values": "string"}, {"avro.schema": json.dumps(schema), "avro.codec": codec})
    parts = [b"Obj\1", headers, bytes(16), encoded("long", 1), encoded("bytes", compress(block)), bytes(16)]
    Path(f"{codec}.avro").write_bytes(b"".join(parts))
