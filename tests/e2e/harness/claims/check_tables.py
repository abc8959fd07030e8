"""The state and the counters of a table against its rows, and those against the records that consumers got."""

from collections import Counter
from decimal import Decimal

from harness.claims.verdicts import FalseClaim, hold, within
from harness.table_readers import Readers

GRACE_S = 10
CATCH_UP_S = 90


def rows(world):
    for name, table in world.model.tables.items():
        if not world.troubles and not table.is_slow and name in world.model.topics:
            wait_until_settled(world, name)
        hold(lambda name=name, table=table: observe(world, name, table), GRACE_S)


def state(world, name):
    return world.document(f"/api/v1/tables/{name}")


def wait_until_settled(world, name):
    def is_settled():
        found = state(world, name)
        is_reported = found.get("reason") and world.model.tables[name].is_disturbed
        return is_reported or (found.get("state") == "running" and found["behind_offsets"] == 0)

    if not within(CATCH_UP_S, is_settled):
        raise FalseClaim("a table stays behind", "a table catches up when its troubles have ended", state(world, name))


def observe(world, name, table):
    claimed = state(world, name)
    # With a reason or in another state, the table claims nothing about its rows.
    is_whole_but_off = claimed.get("state") == "off" and not claimed["missed_offsets"]
    if claimed.get("state") not in ("running", "off") or (claimed["reason"] and not is_whole_but_off) or claimed["rows"] is None:
        return None
    claim = f"the table {name} has " + str({key: claimed[key] for key in ("state", "rows", "bad_rows", "behind_offsets", "missed_offsets", "reason")})
    try:
        found = Readers.of(world.sound_nodes()[0], world.login(), world.store if world.setup.store == "bucket" else None).pyiceberg(name)
    except Exception as error:  # noqa: BLE001 (PyIceberg passes on the errors of several libraries)
        return None if world.troubles else FalseClaim("a table cannot be read", claim, repr(error))
    world.compared["table"] += 1
    for row in found:
        row["_serial"] = next((int(header["value"]) for header in row["_headers"] or () if header["key"] == "serial"), None)
    failure = wrong_row(world.model, table, found) or wrong_set(table, claimed, found) or wrong_count(claimed, found)
    if not failure:
        table.columns |= {row["_serial"]: places(row, world.model.sent[row["_serial"]].fields or {}) for row in found}
    return failure and FalseClaim(f"a table {failure[0]}", claim, failure[1])


def wrong_row(model, table, found):
    """Each field is in the column of its name, or the row keeps the whole value in `_raw`."""
    for row in found:
        if not (record := model.sent.get(row["_serial"])):
            return "has a foreign row", f"no committed record has the row {row}"
        if row["_error"] and record.fields is not None:
            return "refuses a valid record", f"{record.value} is a bad row: {row['_error']}"
        if record.fields is None or row["_raw"] is not None:
            if row["_raw"] != record.value:
                return "changes a value", f"{record.value} has the row {row}"
            continue
        columns = places(row, record.fields)
        if lost := [name for name, column in columns.items() if not column]:
            kind = "moves a value" if any(is_equal(record.fields[lost[0]], value) for value in row.values()) else "changes a value"
            return kind, f"the record with {lost[0]} = {record.fields[lost[0]]} has the row {visible(row)}"
        if table.columns.get(record.serial, columns) != columns:
            return "changes its columns", f"a record's fields were in {table.columns[record.serial]}, and are now in {columns}"
    return None


def wrong_set(table, claimed, found):
    """The counters cover the missing rows, and no row is doubled or stale."""
    serials, admitted = Counter(row["_serial"] for row in found), (claimed["behind_offsets"] or 0) + (claimed["missed_offsets"] or 0)
    if doubled := [serial for serial, count in serials.items() if count > 1]:
        return "has a row twice", f"{len(doubled)} records have several rows"
    if table.is_excused or (claimed["state"] == "running" and claimed["behind_offsets"] is None):
        return None
    owed = table.owed()
    if table.mode == "upsert":
        if admitted or table.topic.uncertain:
            return None
        newest = {record.key: record for record in sorted(owed, key=lambda record: record.serial)}
        owed = [record for record in newest.values() if record.value is not None]
        stale = [row for row in found if row["_key"] in newest and row["_serial"] < newest[row["_key"]].serial]
        if stale and claimed["state"] == "running":
            return "has stale rows", f"{len(stale)} rows have a later record or tombstone, such as {visible(stale[0])}"
    if len(missing := [record for record in owed if record.serial not in serials]) > admitted:
        kind = "lacks rows" if claimed["state"] == "running" else "of a deleted topic lacks rows"
        return kind, f"{len(missing)} of {len(owed)} records have no row, such as offset {missing[0].offset} of partition {missing[0].partition}"
    return None


def wrong_count(claimed, found):
    counts = (len(found), sum(row["_error"] is not None for row in found))
    if claimed["behind_offsets"] == 0 and (claimed["rows"], claimed["bad_rows"]) != counts:
        return "miscounts its rows", f"a reader finds {counts[0]} rows, of which {counts[1]} are bad"
    return None


def places(row, fields):
    """Returns the column that has the value of each field, or `None`. A field whose type has changed has a second column."""
    return {
        name: next((column for column, found in row.items() if (column == name or column.startswith(f"{name}_")) and is_equal(value, found)), None)
        for name, value in fields.items()
    }


def is_equal(sent, found):
    return sent == (Decimal(repr(found)) if isinstance(sent, Decimal) and isinstance(found, float) else found)


def visible(row):
    return {name: value for name, value in row.items() if not name.startswith("_") or name in ("_partition_id", "_offset", "_key")}
