"""The schema, and the application that writes at a site. It records each transaction in the history.

All tables have the columns id, amount, note and parent. Each written value is new, as history.py requires.
"""

from databases import is_deadlock

ACCOUNTS_PER_WRITER = 4
SPARE_ACCOUNTS = {"contested": 21, "refused": 22, "rejected": 23, "obstacle": 24}  # ordinary work leaves these alone
COUNTERS = range(1, 4)
SMALL_TABLE = range(1, 13)  # enough rows for a pause, if the table loses all
ROWS_IN_PARTS = 1200  # too many for one operation
ORDINARY_TABLES = ["accounts", "orders", "probes"]

# Tables whose definitions change. Only the source has them.
PRIVATE_MARK = "marked-as-private"  # the value of the local column `secret`
PROFILES = (
    "create table profiles (id bigint primary key, note varchar(40), secret varchar(40), visits bigint)",
    f"insert into profiles values (1, 'public', '{PRIVATE_MARK}', 0)",
)
SETTINGS = ("create table settings (id bigint primary key, obsolete bigint, level bigint)",)
CALLS = (
    "create table calls (id bigint primary key) partition by range (id)",
    "create table calls_1 partition of calls for values from (0) to (100)",
)


def create_table(table, database, is_source):
    """Only the partners have the table regions, so they can reject an account that the source has accepted."""
    is_deferred = table == "tariffs" and is_source
    key = "" if table == "events" else " primary key deferrable initially deferred" if is_deferred else " primary key"
    note = database.long_text if table == "accounts" else "varchar(40)" + " unique" * (table == "logins")
    parents = "accounts" if table == "orders" else "regions" if table == "accounts" and not is_source else None
    reference = f", foreign key (parent) references {parents} (id)" if parents else ""
    return (
        ["create table regions (id bigint not null primary key)"] * (parents == "regions")
        + [f"create table {table} (id bigint not null{key}, amount bigint not null, note {note}, parent bigint{reference})"]
        + [f"alter table {table} replica identity full"] * is_deferred
    )


def initial_keys(table):
    if table == "accounts":
        return [*range(1, 2 * ACCOUNTS_PER_WRITER + 1), *SPARE_ACCOUNTS.values()]
    if table in ("zone", "queue", "drafts", "steps", "tariffs"):
        return SMALL_TABLE
    return {"counters": COUNTERS, "archive": range(ROWS_IN_PARTS)}.get(table, [0])


def literal(value):
    return "null" if value is None else f"'{value}'" if isinstance(value, str) else str(value)


class Statements:
    """Those of an open transaction. Each reads its rows before and after, so the history has what really happened."""

    def __init__(self, session, database, numbers):
        self.session, self.database, self.numbers = session, database, numbers
        self.changes, self.additions = [], {}  # each change is (row, before, after)

    def execute(self, table, where, *statements):
        """The statements may change only rows that satisfy `where`, before and after."""

        def read(suffix):
            return {line[0]: line[1:] for line in self.session(f"select id, amount, note, parent from {table} where {where}{suffix}")}

        before = read(self.database.for_update)
        for statement in statements:
            self.session(statement)
        after = read("")
        self.changes += [
            ((table, key), before.get(key), after.get(key)) for key in sorted(before | after) if before.get(key) != after.get(key)
        ]

    def insert(self, table, count=1, *, keys=None, note=None, parent=None):
        keys = keys or [next(self.numbers) for _ in range(count)]
        images = {key: (0 if table == "counters" else next(self.numbers), note, parent) for key in keys}
        self.session(f"insert into {table} values " + ", ".join(f'({key}, {", ".join(map(literal, images[key]))})' for key in keys))
        self.changes += [((table, key), None, images[key]) for key in keys]

    def update(self, table, key, **values):
        """By default it changes the amount."""
        assignments = ", ".join(f"{column} = {literal(value)}" for column, value in (values or {"amount": next(self.numbers)}).items())
        self.execute(table, f"id = {key}", f"update {table} set {assignments} where id = {key}")

    def delete(self, table, where):
        self.execute(table, where, f"delete from {table} where {where}")

    def add(self, *counters):
        """A booking comes with it, from which a reader can tell that the additions must be there."""
        for key in sorted(counters):
            amount = self.additions["counters", key] = next(self.numbers)
            self.execute("counters", f"id = {key}", f"update counters set amount = amount + {amount} where id = {key}")
        self.insert("bookings")

    def net_images(self):
        images = {}
        for row, before, after in self.changes:
            if row[0] not in ("counters", "customers"):
                images[row] = (images.get(row, (before,))[0], after)
        return images


class Application:
    def __init__(self, site, place, scenario):
        self.site, self.scenario, self.random = site, scenario, scenario.random
        self.session = site.database.connect()
        self.accounts = range(place * ACCOUNTS_PER_WRITER + 1, (place + 1) * ACCOUNTS_PER_WRITER + 1)
        self.orders = []

    def close(self):
        self.session.close()

    def load(self, tables):
        statements = Statements(self.session, self.site.database, self.scenario.numbers)
        for table in tables:
            statements.insert(table, keys=initial_keys(table))
        if self.scenario.erasures:
            self.scenario.erasures.load(statements)
        additions = {row: 0 for row, _, _ in statements.changes if row[0] == "counters"}
        self.scenario.history.record(None, "initial rows", statements.net_images(), additions)
        if self.scenario.connector:
            self.scenario.connector.write_snapshot(statements.changes)

    def commit(self, purpose, write, session=None):
        """Runs `write(statements)` in a transaction, again after a deadlock. Returns the transaction of the history."""
        session = session or self.session
        while True:
            statements = Statements(session, self.site.database, self.scenario.numbers)
            session(self.site.database.begin)
            try:
                write(statements)
                break
            except Exception as error:
                session("rollback")
                if not is_deadlock(error):
                    raise
        with self.scenario.lock:
            transaction = self.scenario.history.record(self.site.name, purpose, statements.net_images(), statements.additions)
        session("commit")
        if self.scenario.connector and statements.changes:
            self.scenario.connector.write_transaction(statements.changes)
        return transaction

    def touch_account(self, statements):
        """Ordinary work soon builds on a transaction that does this."""
        statements.update("accounts", self.random.choice(self.accounts))

    def work(self):
        """One ordinary transaction. Except for counters, each writer keeps to its own rows."""
        kinds = [self.transfer, self.transfer, self.annotate, self.clear_note, self.place_order, self.change_order, self.roll_back]
        kinds += [self.book] * 3 * ("counters" in self.scenario.tables) + [self.log_event] * 2 * ("events" in self.scenario.tables)
        self.random.choice(kinds)()

    def transfer(self):
        keys = self.random.sample(self.accounts, 2)
        self.commit("transfer", lambda statements: [statements.update("accounts", key) for key in keys])

    def annotate(self):
        """It changes another column than a transfer, so no condition on old values keeps the two in order."""
        key = self.random.choice(self.accounts)
        self.commit("note", lambda statements: statements.update("accounts", key, note=f"note {next(statements.numbers)}"))

    def clear_note(self):
        """The new amount keeps the row from being as it once was."""
        key = self.random.choice(self.accounts)
        self.commit("no note", lambda statements: statements.update("accounts", key, amount=next(statements.numbers), note=None))

    def place_order(self):
        keys, account = [next(self.scenario.numbers) for _ in range(2)], self.random.choice(self.accounts)
        self.commit("order", lambda statements: statements.insert("orders", keys=keys, parent=account))
        self.orders += keys

    def change_order(self):
        if not self.orders:
            return
        key, new_key = self.orders.pop(self.random.randrange(len(self.orders))), next(self.scenario.numbers)
        action = self.random.choice(["update", "delete", "new key"])

        def write(statements):
            self.touch_account(statements)
            if action == "update":
                statements.update("orders", key)
            elif action == "delete":
                statements.delete("orders", f"id = {key}")
            else:
                statements.execute("orders", f"id in ({key}, {new_key})", f"update orders set id = {new_key} where id = {key}")

        self.commit(f"{action} of an order", write)
        self.orders += {"update": [key], "delete": [], "new key": [new_key]}[action]

    def roll_back(self):
        self.session(self.site.database.begin)
        self.touch_account(Statements(self.session, self.site.database, self.scenario.numbers))
        self.session("rollback")

    def book(self):
        keys = self.random.sample(COUNTERS, 2)
        return self.commit("booking", lambda statements: statements.add(*keys))

    def log_event(self):
        self.commit("event", lambda statements: statements.insert("events", 2))
