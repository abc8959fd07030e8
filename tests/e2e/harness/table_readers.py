"""The programs that read Iceberg tables: PyIceberg, DuckDB and Iceberg's Java library.

All return a row as a dictionary of the values that PyArrow gives, in which a map is a list of pairs."""

import base64
import json
import os
import subprocess
from datetime import date, datetime, time
from decimal import Decimal
from functools import cache
from importlib.resources import files
from pathlib import Path
from uuid import UUID

from harness.browser import basic
from harness.store import KEY_ID, SECRET, isolate_from_aws

NAMESPACE, REGION = "topics", "us-east-1"
SOURCES = Path(__file__).resolve().parents[2] / "iceberg"
JAVA_TYPES = {
    "$BINARY": base64.b64decode,
    "$DATE": date.fromisoformat,
    "$DECIMAL": Decimal,
    "$DOUBLE": float,
    "$MAP": lambda pairs: list(map(tuple, pairs)),
    "$TIME": time.fromisoformat,
    "$TIMESTAMP": datetime.fromisoformat,
    "$UUID": UUID,
}


class Readers:
    """The readers of one REST catalog. `login` is a user and a password, and `s3` the `harness.store.S3` of the files."""

    def __init__(self, catalog_url, login=None, s3=None):
        self.catalog_url, self.login, self.s3 = catalog_url, login, s3
        isolate_from_aws()

    @classmethod
    def of(cls, node, login=None, s3=None):
        return cls(f"http://127.0.0.1:{node.http_port}/iceberg", login, s3)

    def catalog(self):
        """Returns PyIceberg's client."""
        from pyiceberg.catalog.rest import RestCatalog

        properties = {}
        if self.login:
            properties["auth"] = {"type": "basic", "basic": {"username": self.login[0], "password": self.login[1]}}
        if self.s3:
            # Without a region, it would ask AWS for that of the bucket.
            properties |= {"s3.endpoint": self.s3.direct_endpoint, "s3.region": REGION}
            properties |= {"s3.access-key-id": KEY_ID, "s3.secret-access-key": SECRET}
        return RestCatalog("chronik", uri=self.catalog_url, **properties)

    def table(self, topic):
        """Returns PyIceberg's table."""
        return self.catalog().load_table((NAMESPACE, topic))

    def pyiceberg(self, topic, row_filter=None):
        return self.table(topic).scan("true" if row_filter is None else row_filter).to_arrow().to_pylist()

    def duckdb(self, topic, where=None):
        return self.attached().execute(f'FROM chronik.{NAMESPACE}."{topic}" WHERE {where or "true"}').to_arrow_table().to_pylist()

    def sql(self, text):
        """Returns the rows of a query in DuckDB, as tuples. The catalog has the name `chronik`."""
        return self.attached().execute(text).fetchall()

    def java(self, topic):
        """Needs `@needs("iceberg")`, and files in a directory."""
        properties = ["type=rest", f"uri={self.catalog_url}"]
        if self.login:
            properties += ["rest.auth.type=basic", f"rest.auth.basic.username={self.login[0]}", f"rest.auth.basic.password={self.login[1]}"]
        return java_rows(topic, properties)

    def attached(self):
        connection = shared_connection(self.catalog_url)
        options = f"ENDPOINT '{self.catalog_url}', AUTHORIZATION_TYPE 'none'"
        if self.login:
            options += f", EXTRA_HTTP_HEADERS MAP {basic(*self.login)}"
        if self.s3:
            place = f"ENDPOINT '127.0.0.1:{self.s3.port}', REGION '{REGION}', URL_STYLE 'path', USE_SSL false"
            connection.execute(f"CREATE OR REPLACE SECRET (TYPE s3, KEY_ID '{KEY_ID}', SECRET '{SECRET}', {place})")
            options += ", ACCESS_DELEGATION_MODE 'none'"
        return connection.execute(f"DETACH DATABASE IF EXISTS chronik; ATTACH '' AS chronik (TYPE iceberg, {options})")


def duckdb_connection():
    """Opens a new database. Its extensions come from their pinned packages, and it downloads none."""
    import duckdb

    isolate_from_aws()
    connection = duckdb.connect(config={"autoinstall_known_extensions": False, "allow_persistent_secrets": False, "threads": 1})
    for name in ("avro", "httpfs", "iceberg"):
        connection.load_extension(str(files(f"duckdb_extension_{name}") / f"extensions/v{duckdb.__version__}/{name}.duckdb_extension"))
    return connection.execute("SET TimeZone = 'UTC'; SET enable_progress_bar = false")


@cache
def shared_connection(_catalog_url):
    """Returns one database for each catalog: DuckDB keeps the HTTP client of a detached catalog, and may use it for another."""
    return duckdb_connection()


def java_rows(topic, properties):
    """Reads a table through a catalog with these properties, each as NAME=VALUE."""

    def typed(members):
        kind = next(iter(members), None)
        return JAVA_TYPES[kind](members[kind]) if kind in JAVA_TYPES else members

    done = subprocess.run(java_command("Rows", NAMESPACE, topic, *properties), capture_output=True, check=False)
    assert done.returncode == 0, done.stderr.decode()
    return [json.loads(line, object_hook=typed) for line in done.stdout.splitlines()]


def java_command(program, *arguments):
    assert "E2E_ICEBERG" in os.environ, 'the case needs @needs("iceberg")'
    options = ["-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-cp", f"{os.environ['E2E_ICEBERG']}/*"]
    return ["java", *options, SOURCES / f"{program}.java", *map(str, arguments)]
