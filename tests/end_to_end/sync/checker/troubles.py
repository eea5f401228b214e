"""What goes wrong. Each trouble is a function of the scenario, and happens at most once in a seed.

A trouble leaves all processes running. If its fault lasts, it returns the function that ends it. So later troubles
meet the transactions that earlier ones have left waiting. That function can return another one, which runs after all others.
"""
import re
import shutil
import signal
import sqlite3
import time
from contextlib import closing, contextmanager, nullcontext
from dataclasses import dataclass
from typing import Callable

from administrator import Administrator
from application import CALLS, COUNTERS, PRIVATE_MARK, PROFILES, ROWS_IN_PARTS, SETTINGS, SMALL_TABLE, SPARE_ACCOUNTS
from erasures import NODE, update_row
from history import Violation
from story import Story, personal_columns

MAX_BYTES_PER_ROW = 1000  # by which each further row of a transaction may raise the peak memory of a process
BUFFERED_ROWS = 25_000  # a transaction of this size fills most of the buffers of fixed size
MAX_STORED_PER_SENT_BYTE = 40
MAX_STEADY_LAG_S = 1

# Troubles begin in the order of their stages. The early ones need that nothing waits yet, and after a gap something may.
MEASURES, STORY, STORY_WITH_GAP, ANY_TIME = range(4)


@dataclass(frozen=True)
class Trouble:
    name: str
    begin: Callable
    tables: tuple
    source_tables: tuple  # the statements for those that only the source has
    applies: Callable  # to a plan
    needs_person: bool
    stage: int
    erases: bool
    recurs: bool  # also right after a decision
    weight: float


TROUBLES = {}


def trouble(*tables, source_tables=(), applies=lambda plan: True, needs_person=False, stage=ANY_TIME, erases=False, recurs=False, weight=1):
    def register(begin):
        TROUBLES[begin.__name__] = Trouble(
            begin.__name__, begin, tables, tuple(source_tables), applies, needs_person, stage, erases, recurs, weight
        )

    return register


def has_two_writers(plan):
    return plan.writers == 2


def commit_with_account(application, purpose, write):
    """The transaction also changes an account, so that a tear shows, and ordinary work must wait behind it."""

    def write_both(statements):
        application.touch_account(statements)
        write(statements)

    return application.commit(purpose, write_both)


@contextmanager
def stopped(scenario, site):
    scenario.note(f"{site.name} stops")
    site.terminate()
    yield
    site.start()


# --- Transactions that must wait


@trouble(applies=lambda plan: {"postgresql", "mariadb"} & set(plan.targets))
def locked_row(scenario):
    """A partner's application keeps one of the source's accounts locked."""
    sites = [site for site in scenario.sites[1:] if site.database.for_update and not site.is_mirror]
    # Our sites share a server. The repair after a gap in its log would wait for this transaction, as for any that is open there.
    if scenario.plan.source == "log" and {"old_state_file", "standby"} & {each.name for each in scenario.plan.troubles}:
        sites = [site for site in sites if site.database.product != "postgresql"]
    if not sites:
        return None
    site = scenario.random.choice(sites)
    application = scenario.applications[0]
    key, other = scenario.random.sample(application.accounts, 2)
    session = site.database.connect()
    scenario.cleanup.callback(session.close)
    session("begin")
    session(f"select id from accounts where id = {key}{site.database.for_update}")
    application.commit("transfer from a locked row", lambda statements: [statements.update("accounts", each) for each in (key, other)])
    return lambda: session("rollback")


@trouble("bulk", needs_person=True, weight=1.5)
def refused_value(scenario):
    """A note is too long for the chain, until the application corrects it. It can be in the last part of a large transaction."""
    application, key = scenario.applications[0], SPARE_ACCOUNTS["refused"]
    scenario.objectionable_rows.add(("accounts", key))
    is_large = scenario.random.random() < 0.25

    def write(statements):
        if is_large:
            statements.insert("bulk", ROWS_IN_PARTS)
        statements.update("accounts", key, note="x" * 300_000)
        if "counters" in scenario.tables:
            statements.add(COUNTERS[0])

    commit_with_account(application, "large with a refused value" if is_large else "refused value", write)
    return lambda: application.commit("correction", lambda statements: statements.update("accounts", key, note="corrected"))


@trouble(applies=lambda plan: any(not target.endswith("-mirror") for target in plan.targets), needs_person=True)
def rejected_row(scenario):
    """An account refers to a region that the partners lack, until they add it or the source takes the reference back."""
    application, key = scenario.applications[0], SPARE_ACCOUNTS["rejected"]
    scenario.objectionable_rows.add(("accounts", key))
    commit_with_account(application, "rejected row", lambda statements: statements.update("accounts", key, parent=7))

    def add_region():
        for site in scenario.sites[1:]:
            if not site.is_mirror:
                with closing(site.database.connect()) as session:
                    session("insert into regions values (7)")

    def take_back():
        application.commit("correction", lambda statements: statements.update("accounts", key, parent=None, note="corrected"))

    return scenario.random.choice([add_region, take_back])


@trouble(applies=has_two_writers, needs_person=True)
def conflict(scenario):
    """Both writers change the same value."""
    with stopped(scenario, scenario.random.choice(scenario.applications).site):
        for application in scenario.applications:
            commit_with_account(application, "conflict", lambda statements: statements.update("accounts", SPARE_ACCOUNTS["contested"]))


@trouble("logins", applies=has_two_writers, needs_person=True)
def same_unique_value(scenario):
    """Both writers insert a row with the same unique value, under different keys."""
    with stopped(scenario, scenario.random.choice(scenario.applications).site):
        for application in scenario.applications:
            transaction = commit_with_account(application, "unique value", lambda statements: statements.insert("logins", note="ada"))
            scenario.objectionable_rows.update(change.row for change in transaction.changes if change.row[0] == "logins")


@trouble("drafts", needs_person=True)
def emptied_table(scenario):
    """A forgotten `where` pauses its transaction."""
    scenario.objectionable_rows.update(("drafts", key) for key in SMALL_TABLE)
    commit_with_account(
        scenario.random.choice(scenario.applications), "delete of all rows", lambda statements: statements.delete("drafts", "id > 0")
    )


@trouble("archive", needs_person=True, weight=0.4)
def many_deletes(scenario):
    """A transaction in parts deletes more rows than `max_deletes`, but not all."""
    scenario.objectionable_rows.update(("archive", key) for key in range(ROWS_IN_PARTS))
    commit_with_account(
        scenario.random.choice(scenario.applications), "many deletes", lambda statements: statements.delete("archive", "id >= 50")
    )


# --- Transactions that must not wait


@trouble("zone")
def replaced_rows(scenario):
    """A transaction deletes all rows of a table, and inserts as many."""

    def write(statements):
        statements.delete("zone", "id > 0")
        statements.insert("zone", len(SMALL_TABLE))

    commit_with_account(scenario.random.choice(scenario.applications), "replacement", write)


@trouble("queue")
def catching_up(scenario):
    """While a site is down, all rows of a queue are replaced, one by one."""
    with stopped(scenario, scenario.random.choice(scenario.sites)):
        for key in SMALL_TABLE:
            commit_with_account(
                scenario.applications[0],
                "turn of the queue",
                lambda statements: (statements.insert("queue"), statements.delete("queue", f"id = {key}")),
            )


@trouble("steps")
def new_keys(scenario):
    """Two rows swap their keys, and others each take the key of the next one."""
    moves = [(1, 0), (2, 1), (0, 2)], [(key, key + 1) for key in reversed(SMALL_TABLE[5:])]
    for pairs in moves:
        updates = [f"update steps set id = {new} where id = {old}" for old, new in pairs]
        commit_with_account(scenario.applications[0], "new keys", lambda statements: statements.execute("steps", "id >= 0", *updates))


@trouble("tariffs", applies=lambda plan: plan.source_product == "postgresql")
def deferred_key(scenario):
    """Two rows have the same key for a moment: a new version precedes the delete of the old one, or all keys move up."""
    application = scenario.applications[0]
    commit_with_account(
        application,
        "insert before delete",
        lambda statements: statements.execute(
            "tariffs", "id = 1", "insert into tariffs values (1, 0, 'new', null)", "delete from tariffs where id = 1 and note is null"
        ),
    )
    commit_with_account(
        application,
        "shift of keys",
        lambda statements: statements.execute("tariffs", "id > 1", "update tariffs set id = id + 1 where id > 1"),
    )


@trouble("counters", "bookings", weight=2)
def counters(scenario):
    """Ordinary work includes additions to counters, by all writers."""


@trouble("events", applies=lambda plan: plan.source != "kafka", weight=0.5)
def no_key(scenario):
    """Ordinary work includes inserts into a table without a key, where a repeat would leave a second row."""


@trouble(applies=lambda plan: plan.source_product != "sqlite")
def late_commit(scenario):
    """A transaction begins before others, and commits after them."""
    application = scenario.applications[0]

    def write(statements):
        statements.insert("probes")
        scenario.work(4)
        statements.insert("probes")

    with closing(application.site.database.connect()) as session:
        application.commit("late commit", write, session)


@trouble("bulk")
def large_transaction(scenario):
    """It travels in parts, and a process may crash among them."""
    commit_with_account(
        scenario.random.choice(scenario.applications), "large insert", lambda statements: statements.insert("bulk", ROWS_IN_PARTS)
    )
    if scenario.random.random() < 0.5:
        time.sleep(scenario.random.uniform(0, 0.3))  # chooses the moment
        TROUBLES["crash"].begin(scenario)


# --- Erasures


@trouble(stage=STORY, erases=True, weight=2)
def erasure(scenario):
    """A customer is erased, among new and reused keys, versions of the contract, unsent changes and targets that lag."""
    return Story(scenario, anonymise=()).tell()


@trouble(stage=STORY, erases=True, weight=3)
def anonymising(scenario):
    """The same, but the customer only loses personal fields."""
    return Story(scenario, personal_columns(scenario.random)).tell()


@trouble(applies=lambda plan: plan.keeps_rows, stage=STORY_WITH_GAP, erases=True, weight=2)
def erasure_in_a_gap(scenario):
    """One of these two happens while the source loses its slot, or its file of the state."""
    return Story(scenario, scenario.random.choice([(), personal_columns(scenario.random)])).tell(has_gap=True)


@trouble(needs_person=True, erases=True, weight=2)
def erasure_in_a_wait(scenario):
    """A customer of the initial load is erased or anonymised while a new phone waits with a refused value or a rejected row."""
    erasures, application, key = scenario.erasures, scenario.applications[0], SPARE_ACCOUNTS["obstacle"]
    customer = erasures.customers[1]
    erasures.require_found(customer.marks, [NODE, *(site.name for site in scenario.sites)])
    erasures.add_remarks(customer)
    scenario.objectionable_rows.add(("accounts", key))
    obstacles = [{"note": "x" * 300_000}] + [{"parent": 8}] * any(not site.is_mirror for site in scenario.sites[1:])
    obstacle, mark = scenario.random.choice(obstacles), erasures.new_mark(customer, "phone")
    scenario.note(f"the obstacle is the {next(iter(obstacle))}")
    application.commit(
        "phone with an obstacle",
        lambda statements: (update_row(statements, customer.key, phone=mark), statements.update("accounts", key, **obstacle)),
    )
    erasures.require_found([mark], [scenario.source.name])
    scenario.check_progress()
    erasures.order(customer.key, [customer], scenario.random.choice([(), ("phone",), ("name", "phone")]))

    def end():
        application.commit("correction", lambda statements: statements.update("accounts", key, parent=None, note="corrected"))
        if scenario.plan.application_erases or TROUBLES["erasure_in_a_gap"] in scenario.plan.troubles:
            erasures.erase_in_application(customer)

    return end


# --- Failures of processes and files


@trouble(recurs=True, weight=2)
def crash(scenario):
    """A process is killed at work, and starts again."""
    site = scenario.random.choice(scenario.sites)
    scenario.work(3)
    scenario.note(f"{site.name} is killed")
    site.kill()
    scenario.work(3)
    site.start()


@trouble("bulk", stage=MEASURES, weight=0.4)
def expired_transaction(scenario):
    """The source's process crashes between the parts of a transaction, and returns only after the chain's deadline."""
    mesh, source = scenario.mesh, scenario.source
    mesh.tally("call", "distribution", "set_transaction_deadline", "seconds=3")
    with stopped(scenario, source):
        transaction = commit_with_account(
            scenario.applications[0], "large insert", lambda statements: statements.insert("bulk", 3 * ROWS_IN_PARTS)
        )
        with scenario.lock:  # from the deadline on, partners may show a part
            scenario.history.excuse(change.row for change in transaction.changes)
    # The parts follow each other closely. If we miss them, this is an ordinary crash.
    scenario.wait_until(lambda: mesh.open_transactions() or mesh.has_row(transaction.changes[-1].row), max_pause_s=0.005)
    source.kill()
    scenario.check_mirror_heights()
    if not scenario.wait_until(lambda: "open" not in mesh.open_transactions()):
        raise Violation(Violation.BOUNDED, "the chain does not end an unfinished transaction")
    if mesh.open_transactions():
        scenario.note("the transaction has expired")
        for site in scenario.sites:
            if site.status().returncode == 0:
                raise Violation(Violation.STATUS, f"`status` exits with 0 at {site.name}, although a transaction has expired")
    mesh.tally("call", "distribution", "set_transaction_deadline", "seconds=600")
    source.start()
    if not scenario.wait_until(lambda: not Administrator(scenario).difference()):
        raise Violation(Violation.EQUAL, "an expired transaction is not completed when its writer returns")


@trouble(applies=lambda plan: any("sqlite" not in product for product in (plan.source_product, *plan.targets)))
def lost_connections(scenario):
    """A database server ends the sessions of `tally sync`."""
    scenario.work(3)
    scenario.random.choice([site for site in scenario.sites if site.database.product != "sqlite"]).database.end_other_sessions()


@trouble()
def node_outage(scenario):
    """The node crashes. `status` must not exit with 0 without it."""
    scenario.work(3)
    scenario.mesh.signal(signal.SIGKILL)
    scenario.mesh.stop()
    scenario.work(3)
    site = scenario.random.choice(scenario.sites)
    if site.status().returncode == 0:
        raise Violation(Violation.STATUS, f"`status` exits with 0 at {site.name}, although the node is down")
    scenario.mesh.start()


@trouble(weight=0.5)
def reboot(scenario):
    """The node and a process crash, and only the node returns. `status` must notice."""
    site = scenario.random.choice(scenario.sites)
    # A process that is killed before its first report leaves no trace.
    if not scenario.wait_until(lambda: re.match(r"\w+: (running|paused|failing)", site.status().stdout)):
        raise Violation(Violation.STATUS, f"`status` does not say that the process of {site.name} runs")
    scenario.note(f"{site.name} is killed")
    site.kill()
    scenario.mesh.signal(signal.SIGKILL)
    scenario.mesh.stop()
    scenario.mesh.start()
    scenario.work(3)
    if not scenario.wait_until(lambda: site.status().returncode != 0):
        raise Violation(Violation.STATUS, f"`status` exits with 0 at {site.name}, although its process has crashed")
    site.start()


@trouble(applies=lambda plan: plan.source == "kafka", weight=2)
def repeated_events(scenario):
    """The connector crashes, and writes its last transactions again."""
    scenario.connector.repeat(scenario.random.randint(1, 5))


@trouble(applies=lambda plan: plan.keeps_rows, recurs=True, weight=2)
def old_state_file(scenario):
    """The source's host loses its file of the state, or gets it back as it was after the initial load."""
    site = scenario.source
    site.kill()
    for path in site.host.directory.glob("*.state*"):
        path.unlink()
    for path in scenario.backup.glob("*.state*") if scenario.random.random() < 0.7 else []:
        shutil.copy(path, site.host.directory)
    site.start()
    scenario.may_need_person |= scenario.plan.source == "kafka"  # it has no snapshot for a repair, so it asks for `verify`
    scenario.check_progress(has_lost_boundaries=True)


@trouble(applies=lambda plan: any("sqlite" in target for target in plan.targets[plan.writers - 1 :]))
def restored_target(scenario):
    """A database that only receives is restored from a backup."""
    site = scenario.random.choice([site for site in scenario.sites if site.database.product == "sqlite" and not site.writes])
    with closing(site.database.connect()) as live, closing(sqlite3.connect(":memory:")) as backup:
        live.connection.backup(backup)
        scenario.work()
        site.kill()
        with site.reader.turn:
            backup.backup(live.connection)
            site.reader.judge.forget()
    site.start()


@trouble(applies=lambda plan: plan.source_product != "sqlite", weight=0.3)
def standby(scenario):
    """A standby on another host takes over from the source's process, and later the first host does so again."""
    for _ in range(2):
        first = scenario.source.start_standby()
        scenario.work()
        first.kill()
        first.wait()
        scenario.check_progress(has_lost_boundaries=scenario.plan.keeps_rows)


# --- Bounds


@trouble()
def sigterm_in_a_wait(scenario):
    """A process gets SIGTERM while its node hangs, its table is locked, or its commits wait for a standby server."""
    site = scenario.random.choice(scenario.sites)
    database = site.database

    @contextmanager
    def hanging_node():
        scenario.mesh.signal(signal.SIGSTOP)
        try:
            yield
        finally:
            scenario.mesh.signal(signal.SIGCONT)

    @contextmanager
    def locked_table():
        with closing(database.connect()) as session:
            database.lock_table(session, "accounts")
            yield

    @contextmanager
    def absent_standby():
        database.administer("alter system set synchronous_standby_names = 'absent'", "select pg_reload_conf()")
        try:
            yield
        finally:
            database.administer("alter system reset synchronous_standby_names", "select pg_reload_conf()")

    may_lock_table = not site.writes and TROUBLES["locked_row"] not in scenario.plan.troubles  # we would wait for our own lock
    obstacle = scenario.random.choice(
        [hanging_node] + [locked_table] * may_lock_table + [absent_standby] * (database.product == "postgresql")
    )
    scenario.note(f"{site.name} gets SIGTERM during: {obstacle.__name__}")
    with obstacle():
        scenario.work(20)
        site.terminate()
    site.start()


@trouble("counters", "bookings", applies=has_two_writers, stage=MEASURES)
def steady_writes(scenario):
    """Both writers add to the same counters all the time. A busy machine can delay them, but then the lag must shrink again."""
    began_s, unseen = time.monotonic(), []
    while True:
        unseen += [(time.monotonic(), application.book()) for application in scenario.applications]
        time.sleep(0.02)  # sets the rate
        scenario.check_background()
        # A reader of large tables pauses for seconds, so a site's lag is taken at the time of its snapshot.
        read_at_s = {site.name: site.reader.read_at_s for site in scenario.sites}
        unseen = [(committed_s, transaction) for committed_s, transaction in unseen if scenario.lacking(transaction)]
        lag_s, name = max(
            ((read_at_s[name] - committed_s, name) for committed_s, transaction in unseen for name in scenario.lacking(transaction)),
            default=(0, None),
        )
        if min(read_at_s.values()) - began_s > 3 * MAX_STEADY_LAG_S and lag_s < MAX_STEADY_LAG_S:
            return
        if time.monotonic() - began_s > scenario.options.patience:
            raise Violation(Violation.PROGRESS, f"under steady writes the lag has grown to {lag_s:.1f} s, at {name}")


@trouble("huge", stage=MEASURES, weight=0.1)
def huge_transaction(scenario):
    """Half of a table is updated in one transaction, and then all of it. That must not need much more memory."""
    application, rows = scenario.applications[0], scenario.options.huge_rows
    with stopped(scenario, scenario.source):  # Kafka's client reads ahead, so it needs a backlog of as many rows
        inserts = [application.commit("insert", lambda statements: statements.insert("huge", 5_000)) for _ in range(rows // 5_000)]
    for insert in inserts:
        scenario.await_arrival(insert)
    keys = sorted(change.row[1] for insert in inserts for change in insert.changes)
    for amount, last in enumerate([keys[BUFFERED_ROWS - 1], keys[-1]], 1):
        peaks, where = [site.peak_memory_bytes() for site in scenario.sites], f"id between 1 and {last}"
        update = application.commit(
            "huge update", lambda statements: statements.execute("huge", where, f"update huge set amount = {amount} where {where}")
        )
        scenario.await_arrival(update, 10 * scenario.options.patience)
    for site, peak in zip(scenario.sites, peaks):
        growth = site.peak_memory_bytes() - peak
        scenario.note(f"the peak memory of {site.name} has grown by {growth:,} bytes")
        if growth > MAX_BYTES_PER_ROW * (rows - BUFFERED_ROWS):
            raise Violation(Violation.BOUNDED, f"a transaction of {rows:,} rows has raised the memory of {site.name} by {growth:,} bytes")


@trouble(stage=MEASURES, weight=0.2)
def unfinished_transactions(scenario):
    """A malicious client opens many transactions on one row and ends none. Then it stores many rows with that one."""
    mesh, contract = scenario.mesh, scenario.directory / "store.lua"
    contract.write_text(
        'return { contract = "store", version = 1, tables = { stock = { key = { "id" }, '
        'fields = { id = int64, amount = int64 }, read = { "anyone" }, store = { "anyone" } } } }'
    )
    mesh.install(contract, scenario.wait_until)
    victim = scenario.add_site("victim", "sqlite", is_mirror=True)
    victim.sync("init", victim.file, "--db", victim.database.url, "--mirror", "store.stock")

    def stored_bytes():
        victim.sync("run", victim.file, "--once", must_succeed=False)
        with closing(victim.database.connect()) as session:
            return session("select page_count * page_size from pragma_page_count, pragma_page_size")[0][0]

    def store(**arguments):
        return {"contract": "store", "action": "store", "arguments": {"table": "stock", **arguments}}

    before = stored_bytes()
    sent = mesh.import_operations(
        {"steps": [store(row={"id": 0, "amount": number})], "part_of": f"{number:032x}"} for number in range(1, 301)
    )
    sent += mesh.import_operations([store(fields=["id", "amount"], rows=[[key, -1] for key in range(1000)])])
    growth = stored_bytes() - before
    scenario.note(f"{sent:,} bytes were sent, and {growth:,} stored")
    if growth > MAX_STORED_PER_SENT_BYTE * sent:
        raise Violation(Violation.BOUNDED, f"a client has sent {sent:,} bytes, for which a partner stores {growth:,}")


# --- Definitions. They change in tables of the source that no partner receives, because the readers' queries would fail.


def has_own_catalog(plan):
    return plan.source != "kafka"


def keeps_its_state(scenario):
    """A process without a state does not begin while a table has a problem."""
    return scenario.plan.source != "log" or not {"old_state_file", "standby"} & {each.name for each in scenario.plan.troubles}


def accept(scenario, *options):
    result = scenario.source.sync("accept", scenario.source.file, *options, "--yes", must_succeed=False)
    scenario.note(f"tally sync accept: exit {result.returncode}")


def change_definition(scenario, *statements):
    """While the process runs, or while it is stopped."""
    with stopped(scenario, scenario.source) if scenario.random.random() < 0.5 else nullcontext():
        for statement in statements:
            scenario.applications[0].session(statement)


def add_profile(scenario):
    """The shared column comes first, whatever its name is now."""
    return f"insert into profiles values ({next(scenario.numbers)}, 'public', '{PRIVATE_MARK}', 0)"


@trouble(applies=has_own_catalog, source_tables=[PROFILES])
def swapped_columns(scenario):
    """A migration gives the private column the name of a shared one. It can be taken back unseen."""
    if not keeps_its_state(scenario):
        return None
    swap = [
        f"alter table profiles rename column {old} to {new}" for old, new in [("note", "aside"), ("secret", "note"), ("aside", "secret")]
    ]
    is_taken_back = scenario.random.random() < 0.5
    change_definition(scenario, *swap, add_profile(scenario), *swap * is_taken_back)
    application = scenario.applications[0]
    commit_with_account(application, "with a profile", lambda statements: statements.session(add_profile(scenario)))
    scenario.may_need_person = True
    return lambda: accept(scenario, "--except", "profiles.note")


@trouble(applies=lambda plan: plan.source in ("postgresql", "log", "mariadb"), source_tables=[SETTINGS])
def changed_columns(scenario):
    """A column is dropped, and another one gets a new type and other values."""
    if not keeps_its_state(scenario):
        return None
    retype = "modify level smallint" if scenario.plan.source == "mariadb" else "alter level type smallint using level + 1"
    change_definition(
        scenario,
        "insert into settings values (1, 1, 1)",
        "alter table settings drop column obsolete",
        "insert into settings values (2, 2)",
        f"alter table settings {retype}",
    )
    commit_with_account(
        scenario.applications[0], "with a setting", lambda statements: statements.session("insert into settings values (3, 3)")
    )
    scenario.may_need_person = True
    return lambda: accept(scenario)


@trouble(applies=lambda plan: plan.source_product == "postgresql", source_tables=[CALLS])
def short_lived_partition(scenario):
    """Its rows are gone without a delete."""
    change_definition(
        scenario,
        "create table calls_2 partition of calls for values from (100) to (200)",
        "insert into calls values (1), (101)",
        "drop table calls_2",
    )
    scenario.may_need_person = True


@trouble("guarded", applies=lambda plan: "postgresql" in (plan.source_product, *plan.targets))
def row_security(scenario):
    """At one site, a table cannot be read or written for a while. Its transactions must wait as a whole."""
    sites = [
        site
        for site in scenario.sites
        if site.database.product == "postgresql" and not site.is_mirror and (site is not scenario.source or keeps_its_state(scenario))
    ]
    if not sites:
        return None
    site = scenario.random.choice(sites)
    session = scenario.cleanup.enter_context(closing(site.database.connect()))
    session("create policy all_rows on guarded using (true); alter table guarded enable row level security, force row level security")
    if not scenario.wait_until(lambda: "row-level security" in site.log.read_text()):
        raise Violation(Violation.STATUS, f"the process of {site.name} does not name the row security")
    commit_with_account(scenario.applications[0], "with a guarded row", lambda statements: statements.insert("guarded"))
    return lambda: session("alter table guarded disable row level security")
