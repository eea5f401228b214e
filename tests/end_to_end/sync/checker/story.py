"""The life of one customer around an erasure. The seed chooses the steps, and which processes are down meanwhile.

    1. All copies get the row, and each database adds a remark in its local column.
    2. Some copies stop reading. The row changes, and the chain gets that.
    3. The writer's process may stop too, and further changes stay unsent.
    4. The order. A new version of the contract can follow it, and more changes of the row, if the writer still has it.
    5. The writer's log may get a gap. All processes run again.
"""
from customers import PERSONAL
from erasures import NODE, delete_row, insert_row, update_row
from history import Violation

# It must not give an anonymised field a value.
REFILL = 'old.phone = old.phone or "unknown"'


class Story:
    def __init__(self, scenario, anonymise):
        self.scenario, self.erasures, self.random, self.anonymise = scenario, scenario.erasures, scenario.random, anonymise
        self.application = self.random.choice(scenario.applications)
        self.writer = self.application.site
        self.customer, self.predecessor, self.spares_a_row = None, None, False
        self.former_keys = []  # that no row has now

    def tell(self, has_gap=False):
        """Returns the function with which the application erases the row, if it must."""
        scenario, erasures, draw = self.scenario, self.erasures, self.random
        self._begin()
        stopped = [site for site in scenario.sites if site is not self.writer and draw.random() < 0.6]
        self._stop(*stopped)
        for step in self._choose(
            self.new_phone,
            self.new_city,
            self.new_key,
            self.new_key,
            self.reuse_key,
            self.replace,
            self.take_key_of_deleted,
            self.take_key_of_moved,
            self.new_version,
        ):
            self._take(step)
            erasures.await_rows([])
        customer, key = self.customer, self.customer.key
        covered, spares_a_row = [customer] + [self.predecessor] * bool(self.predecessor), self.spares_a_row
        erasures.require_found({mark for each in covered for mark in each.marks}, [NODE])

        # Where the copy loses track of a row, nobody can say which row has its key on the chain.
        local_steps = [self.new_city, self.new_key, self.replace] + [self.reuse_key] * (not has_gap or not self.anonymise)
        if has_gap or draw.random() < 0.6:
            stopped.append(self.writer)
            self._stop(self.writer)
            self._take(*self._choose(self.new_phone, *local_steps))
            # A running process could confirm between these two, and then the insert is new data. From the log or Kafka,
            # the insert waits for a person, as after a gap.
            local_steps += [self.delete_and_insert] * (has_gap or not scenario.plan.keeps_rows)
        order = erasures.order(key, covered, self.anonymise, spares_a_row)
        self._take(*self._choose(self.new_version, self.version_without_right, limit=1))
        if self.writer in stopped or self.writer is scenario.source and scenario.plan.application_erases:
            self._take(*self._choose(*local_steps))
        erasures.check_certificates()

        if has_gap:
            self._lose_track()
        for site in draw.sample(stopped, len(stopped)):
            site.start()
        scenario.check_progress(has_lost_boundaries=has_gap)
        if has_gap:
            return lambda: erasures.erase_in_application(customer)
        if not scenario.plan.application_erases:
            return erasures.await_rows(scenario.sites)
        erasures.await_rows(scenario.sites[1:])
        if not scenario.wait_until(lambda: scenario.source.status().returncode == 1):
            raise Violation(
                Violation.STATUS, f"`status` exits with 0 at the source, whose application has not carried out {order.operation}"
            )
        return lambda: erasures.erase_in_application(customer)

    def _begin(self):
        scenario, erasures = self.scenario, self.erasures
        self.customer = self._add()
        erasures.await_rows([])
        for export in erasures.exports:
            export.catch_up()
        scenario.check_progress()
        erasures.add_remarks(self.customer)
        erasures.require_found(
            self.customer.marks, [NODE, *(site.name for site in scenario.sites), *(export.kind for export in erasures.exports)]
        )

    def _choose(self, *steps, limit=4):
        return self.random.choices(steps, k=self.random.randint(0, limit))

    def _take(self, *steps):
        for step in steps:
            step()
            self.scenario.note(f"  {step.__name__} at {self.writer.name}; the key is {self.customer.key}")

    def _stop(self, *sites):
        for site in sites:
            self.scenario.note(f"{site.name} stops")
            site.terminate()

    def _lose_track(self):
        was_inserted_again, self.customer.is_renewed = self.customer.is_renewed, True
        self.scenario.may_need_person = True
        if was_inserted_again and self.random.random() < 0.5:
            return  # the source has lost track without a gap
        if self.scenario.plan.source == "log" and self.random.random() < 0.7:
            self.scenario.note("the slot is dropped")
            self.writer.database.drop_slots()
        else:
            self.scenario.note("the file of the state is lost")
            for path in self.writer.host.directory.glob("*.state*"):
                path.unlink()

    def _add(self, key=None):
        self.application.commit("customer", lambda statements: self.erasures.add(statements, key))
        return self.erasures.customers[-1]

    def _commit(self, write):
        """The bystander's change must arrive, also if the rest of the transaction must not."""
        bystander, amount = self.erasures.bystander, next(self.scenario.numbers)
        bystander.values["amount"] = amount
        self.application.commit("customer", lambda statements: (write(statements), update_row(statements, bystander.key, amount=amount)))

    def _move(self, customer, key):
        self._commit(lambda statements: update_row(statements, customer.key, id=key))
        customer.key, former = key, customer.key
        return former

    # --- The steps. After the order, they write only marks that they have just read from the table.

    def new_phone(self):
        mark = self.erasures.new_mark(self.customer, "phone")
        self._commit(lambda statements: update_row(statements, self.customer.key, phone=mark))
        self.erasures.require_found([mark], [self.writer.name])

    def new_city(self):
        city = self.customer.values["city"] = f"city {next(self.scenario.numbers)}"
        self._commit(lambda statements: update_row(statements, self.customer.key, city=city))

    def new_key(self, key=None):
        self.former_keys.append(self._move(self.customer, key or next(self.scenario.numbers)))
        self.predecessor, self.spares_a_row = None, False  # an order covers, or spares, other rows only under the key that it names

    def reuse_key(self):
        """Another customer gets a key that this one had."""
        if not self.former_keys:
            self.new_key()
        self._add(self.former_keys.pop())

    def replace(self):
        def write(statements):
            if row := delete_row(statements, self.customer.key):
                insert_row(statements, self.customer.key, row)

        self._commit(write)

    def delete_and_insert(self):
        rows = []
        self._commit(lambda statements: rows.append(delete_row(statements, self.customer.key)))
        self._commit(lambda statements: insert_row(statements, self.customer.key, rows[-1]))
        self.customer.is_renewed = True

    def take_key_of_deleted(self):
        other = self._add()
        self.erasures.await_rows([])
        self._commit(lambda statements: delete_row(statements, other.key))
        other.key, key = None, other.key
        self.erasures.await_rows([])
        self.new_key(key)
        self.predecessor = other

    def take_key_of_moved(self):
        other = self._add()
        self.erasures.await_rows([])
        key = self._move(other, next(self.scenario.numbers))
        self.erasures.await_rows([])
        self.new_key(key)
        self.spares_a_row = True

    def new_version(self):
        self.erasures.install_version(migration=self.random.choice([None, REFILL]))

    def version_without_right(self):
        self.erasures.install_version(may_erase=False)


def personal_columns(draw):
    return draw.choice([PERSONAL, PERSONAL, ("phone",), ("name",)])
