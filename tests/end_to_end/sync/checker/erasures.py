"""Changes the customers, orders their erasure, and checks what follows. customers.py has the expectations."""
import json
import random
import re
from contextlib import closing

import search
from application import literal
from connector import PARTITIONS, Cluster
from customers import (
    CHAIN,
    COLUMNS,
    PERSONAL,
    SHARED,
    Customer,
    Finding,
    Order,
    check_final_certificate,
    check_findings,
    difference,
    places_in,
)
from deployment import Host
from history import Violation

NODE = "hq"
VERDICTS = {"complete": 0, "waiting": 1, "complete_except": 3}  # with the exit code of each


def create_customers(is_source):
    """A required name needs a placeholder, and a unique one needs another for each row."""
    return (
        "create table customers (id bigint not null primary key, amount bigint not null, city varchar(40), "
        f'name varchar(60) not null{" unique" * (not is_source)}, phone varchar(40), remark varchar(40))'
    )


def read_row(statements, key):
    rows = statements.session(f'select {", ".join(COLUMNS)} from customers where id = {key}{statements.database.for_update}')
    return dict(zip(COLUMNS, rows[0])) if rows else None


def change_row(statements, key, new_key, *sql):
    """Tells the connector, which knows only the shared columns."""

    def image(row):
        return row and tuple(row[column] for column in SHARED)

    before = image(read_row(statements, key))
    for statement in sql:
        statements.session(statement)
    after = image(read_row(statements, new_key))
    if key != new_key and before:
        statements.changes += [(("customers", key, "newkey", new_key), before, None), (("customers", new_key, "oldkey", key), None, after)]
    elif before != after:
        statements.changes.append((("customers", key), before, after))


def insert_row(statements, key, row):
    change_row(statements, key, key, f'insert into customers values ({key}, {", ".join(literal(row.get(column)) for column in COLUMNS)})')


def update_row(statements, key, **values):
    assignments = ", ".join(f"{column} = {literal(value)}" for column, value in values.items())
    change_row(statements, key, values.get("id", key), f"update customers set {assignments} where id = {key}")


def delete_row(statements, key):
    """Returns it, unless it was gone."""
    row = read_row(statements, key)
    change_row(statements, key, key, f"delete from customers where id = {key}")
    return row


class Export:
    """Files or topics that get the customers. Their process runs only when we say so, so they lag."""

    def __init__(self, scenario, kind):
        self.kind, self.mesh, self.host = kind, scenario.mesh, Host(scenario.directory / kind)
        if kind == "files":
            self._sync("files", "files.toml", "--to", self.host.directory / "lake", "--table", "shop.customers")
        else:
            self.cluster = scenario.cleanup.enter_context(
                closing(Cluster(scenario.options.programs, ["mesh.shop_customers:1", "mesh.tally_topics:1"]))
            )
            self._sync("init", "topics.toml", "--kafka", self.cluster.brokers, "--topics", "mesh.*", "--mirror", "shop.customers")
        self.catch_up()

    def catch_up(self):
        self._sync("run", f"{self.kind}.toml", "--once")

    def _sync(self, *arguments):
        self.mesh.tally("sync", *arguments, directory=self.host.directory)


class Erasures:
    def __init__(self, scenario):
        self.scenario, self.mesh = scenario, scenario.mesh
        self.random = random.Random(f"marks {scenario.plan.seed}")
        self.customers, self.orders, self.exports = [], [], []
        self.bystander = None  # transactions change it together with a row that is erased
        self.contract = None  # as `adopt` has written it
        self.version, self.may_erase = 1, True
        self.has_decided = False  # a person has sent or kept a row that `tally sync` could not tell from an erased one

    # --- The customers

    def new_mark(self, customer, column):
        mark = customer.values[column] = "".join(self.random.choices("GHIJKLMNOPQRSTUVWXYZ", k=18))
        customer.marks[mark] = column
        return mark

    def add(self, statements, key=None):
        numbers = self.scenario.numbers
        customer = Customer(key or next(numbers), {"amount": next(numbers), "city": "Jinan"})
        for column in PERSONAL:
            self.new_mark(customer, column)
        insert_row(statements, customer.key, customer.values)
        self.customers.append(customer)
        return customer

    def load(self, statements):
        """Enough that no delete pauses, and that the node compresses them."""
        self.bystander, *_ = [self.add(statements) for _ in range(16)]

    def add_remarks(self, customer):
        for site in self.scenario.sites:
            if not site.is_mirror:
                remark = customer.remarks[site.name] = f"remark {next(self.scenario.numbers)}"
                with closing(site.database.connect()) as session:
                    session(f"update customers set remark = '{remark}' where id = {customer.key}")

    def note_decision(self):
        """A person is about to give up, or to overwrite, what the chain lacks."""
        rows = self._rows_on_chain()
        for customer in self.customers:
            if (
                customer.key
                and not customer.is_erased
                and difference([customer], CHAIN, {key: rows[key] for key in rows.keys() & {customer.key}})
            ):
                customer.is_excused = True

    def source_has_marks(self):
        """Whether its table of customers still has an erased value."""
        with closing(self.scenario.source.database.connect()) as session:
            values = {value for row in session(f'select {", ".join(PERSONAL)} from customers') for value in row}
        return any(order.marks & values for order in self.orders)

    def images(self, site):
        """Without the columns in which equal copies may differ."""
        with closing(site.database.connect()) as session:
            return {("customers", key): tuple(values) for key, *values in session("select id, amount, city from customers")}

    def await_rows(self, sites):
        """Returns when the chain and these sites have what they should."""
        if not self.scenario.wait_until(lambda: not self._difference(sites)):
            raise Violation(Violation.UNTOUCHED, self._difference(sites))

    def _difference(self, sites):
        for site in sites:
            columns = SHARED if site.is_mirror else COLUMNS
            with closing(site.database.connect()) as session:
                rows = {key: dict(zip(columns, values)) for key, *values in session(f'select id, {", ".join(columns)} from customers')}
            if found := difference(self.customers, site.name, rows):
                return found
        return difference(self.customers, CHAIN, self._rows_on_chain())

    def _rows_on_chain(self):
        return {
            int(row["id"]): {column: row.get(column) for column in SHARED} | {"amount": int(row["amount"])}
            for row in self.mesh.rows("shop.customers")
        }

    # --- The contract and the orders

    def install_version(self, may_erase=True, migration=None):
        self.version, self.may_erase = self.version + 1, may_erase
        text = self.contract.replace("version = 1,", f"version = {self.version},")
        if not may_erase:
            text = re.sub(r"erase = \w+,", "", text)
        if migration:
            text = text.replace(
                "customers = {",
                f"customers = {{ migrate = {{ from = {self.version - 1}, row = function(old) {migration} return old end }},",
            )
        file = self.scenario.directory / f"shop{self.version}.lua"
        file.write_text(text)
        self.mesh.install(file, self.scenario.wait_until)
        if not self.scenario.wait_until(lambda: self.mesh.version_of("shop") == self.version):
            raise RuntimeError(f"version {self.version} does not come into force")

    def order(self, key, customers, anonymise, spares_a_row=False):
        """`anonymise` has the columns, or is empty for the whole row."""
        if not self.may_erase:
            self.install_version()
        self.scenario.note(f'order: {"anonymise " + ",".join(anonymise) + " of" if anonymise else "erase"} {key}')
        options = ["--anonymise", ",".join(anonymise)] if anonymise else []
        receipt = json.loads(self.mesh.tally("erase", "shop.customers", str(key), *options, "--reason", "ticket 1", "-o", "json").stdout)
        for customer in customers:
            customer.anonymised, customer.is_erased = (*customer.anonymised, *anonymise), not anonymise
        self.orders.append(Order(receipt["id"], customers, anonymise or PERSONAL, spares_a_row))
        return self.orders[-1]

    def erase_in_application(self, customer):
        """What the source's application must do if `tally sync` does not."""

        def write(statements):
            if customer.is_erased:
                delete_row(statements, customer.key)
            else:
                update_row(statements, customer.key, **{column: "" if column == "name" else None for column in customer.anonymised})

        self.scenario.note(f"the application erases {customer.key}")
        self.scenario.applications[0].commit("erasure", write)

    def erase_all_in_application(self):
        for customer in {customer for order in self.orders for customer in order.customers if customer.key}:
            self.erase_in_application(customer)

    def certificate(self, order):
        result = self.mesh.tally("erase", "--certificate", order.operation, "-o", "json", must_succeed=False)
        if result.returncode not in VERDICTS.values():
            raise RuntimeError(f"no certificate of {order.operation}: {result.stdout}")
        certificate = json.JSONDecoder().raw_decode(result.stdout, result.stdout.index("{"))[0]
        if result.returncode != VERDICTS[certificate["verdict"]]:
            raise Violation(Violation.STATUS, f'the exit code is {result.returncode} for the verdict {certificate["verdict"]}')
        return certificate

    # --- The checks

    def search(self, marks, places=None):
        return {
            Finding(place, store, mark, store.startswith("the topic"))
            for place, readers in self._readers().items()
            if places is None or place in places
            for reader in readers
            for store, content in reader
            for mark in search.marks_in(content, marks)
        }

    def _readers(self):
        """Generators, which read nothing yet."""
        scenario, readers = self.scenario, {NODE: [search.files(self.mesh.path)]}
        for site in scenario.sites:
            hosts = [host.directory for host in (site.host, site.other_host) if host]
            readers[site.name] = [search.tables(site.database), search.files(site.log, *hosts)]
            if site is scenario.source and scenario.connector:  # its database is only the application's, so we leave out its free pages
                readers[site.name].append(search.topic(scenario.connector.brokers, "erp.main.customers", PARTITIONS))
            elif site.database.product == "sqlite":
                readers[site.name].append(search.sqlite_files(site.database.path))
        for export in self.exports:
            readers[export.kind] = [search.files(export.host.directory)]
            if export.kind == "topics":
                readers[export.kind].append(search.topic(export.cluster.brokers, "mesh.shop_customers", 1))
        return readers

    def require_found(self, marks, places):
        """That the search finds nothing after an erasure proves something only if it has found the value before."""

        def missing():
            return {(place, mark) for place in places for mark in marks} - {(each.place, each.mark) for each in self.search(marks, places)}

        if missing() and (unseen := missing()):  # a store can be replaced during a search
            raise RuntimeError(f"the search does not find what must be there: {sorted(unseen)[:4]}")

    def check_certificates(self):
        """Returns them."""
        certificates = [self.certificate(order) for order in self.orders]
        findings = self.search({mark for order in self.orders for mark in order.marks}) if self.orders else ()
        for order, certificate in zip(self.orders, certificates):
            check_findings(order, certificate, findings)
        return certificates

    def await_confirmations(self):
        def waiting():
            return {name for certificate in self.check_certificates() for name in places_in(certificate, "waiting")}

        for export in self.exports:
            export.catch_up()
        if not self.scenario.wait_until(lambda: not waiting()):
            raise Violation(Violation.CONFIRMED, f"the certificates still wait for {sorted(waiting())}")

    def check_end(self):
        scenario = self.scenario
        self.await_confirmations()
        kinds = {NODE: "node"} | {site.name: "database" for site in scenario.sites} | {export.kind: export.kind for export in self.exports}
        if scenario.connector:
            kinds[scenario.source.name] = "topics"
        # A row that a person has given up or sent can be the erased one, as far as the source knows.
        may_keep = self.has_decided or any(customer.is_excused for customer in self.customers)
        for order in self.orders:
            check_final_certificate(order, self.certificate(order), kinds, {scenario.source.name} if may_keep else set())
        self.await_rows(scenario.sites)
        covered = {customer for order in self.orders for customer in order.customers}
        others = {mark for customer in self.customers if customer not in covered and not customer.is_excused for mark in customer.marks}
        history = self.mesh.changes("shop.customers")
        if lost := [mark for mark in others if mark not in history]:
            raise Violation(Violation.UNTOUCHED, f"the history on the chain lacks {lost[0]}, which no order covers")
        for site in scenario.sites:
            scenario.check_comparison(site)
