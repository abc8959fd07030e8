"""An operator's steps with tables."""

from harness.claims import check_tables
from harness.claims.steps import is_calm, step
from harness.claims.steps_topics import FAST_MS, SLOW_MS, traffic
from harness.claims.verdicts import FalseClaim, within
from harness.commands import UNREACHABLE


def live_tables(world):
    return [world.model.tables[topic.name] for topic in world.reachable_topics() if topic.name in world.model.tables]


def set_interval(world, table, is_slow):
    setting = f"chronik.table.interval.ms={SLOW_MS if is_slow else FAST_MS}"
    if not within(60, lambda: world.run("topic", "set", table.topic.name, setting, file=False).code == 0):
        raise FalseClaim("a config cannot be set", f"the status is {world.status()}", f"`topic set {setting}` fails")
    table.is_slow = is_slow


@step("tables", 1.2, live_tables)
def change_interval(world, draw):
    table = draw.choice(live_tables(world))
    world.note(f"the table {table.topic.name} commits {'five times a second' if table.is_slow else 'once an hour'} from now on, and its topic gets records")
    set_interval(world, table, not table.is_slow)
    traffic(world, table.topic, draw)


@step("tables", 0.7, lambda world: is_calm(world) and live_tables(world))
def rebuild(world, draw):
    table = draw.choice(live_tables(world))
    world.note(f"rebuild the table {table.topic.name}")
    set_interval(world, table, is_slow=False)
    ended = world.run("table", "rebuild", table.topic.name, "--yes")
    if ended.code == UNREACHABLE:
        raise FalseClaim("a table cannot be rebuilt", f"the status is {world.status()}", ended.error)
    table.spare_deleted()
    if ended.code == 0:
        table.is_excused = False
    # Only the same records must get the same columns.
    if table.spared or table.mode == "upsert":
        table.columns.clear()
    check_tables.wait_until_settled(world, table.topic.name)


def hasten(world):
    """Lets each table catch up, so that the last checks see all its rows."""
    for table in live_tables(world):
        if table.is_slow:
            world.note(f"the table {table.topic.name} commits five times a second from now on")
            set_interval(world, table, is_slow=False)
