"""The course of one seed: set up, work under troubles, end the faults, follow the advice, and compare."""
import itertools
import json
import random
import re
import shutil
import threading
import time
from contextlib import ExitStack, closing

from administrator import Administrator
from application import ORDINARY_TABLES, PRIVATE_MARK, PROFILES, Application, create_table
from connector import Connector
from databases import PRODUCTS
from deployment import Mesh, Reader, Site
from erasures import Erasures, Export, create_customers
from history import History, Violation
from judge import differing_rows


class Scenario:
    def __init__(self, plan, options, directory):
        self.plan, self.options, self.directory = plan, options, directory
        # How often the administrator chooses depends on timing, so that must not shift the workload.
        self.random, self.choices = random.Random(f"work {plan.seed}"), random.Random(f"choices {plan.seed}")
        self.numbers = itertools.count(10_000)
        self.history, self.lock = History(), threading.Lock()
        self.tables = list(dict.fromkeys(ORDINARY_TABLES + [table for trouble in plan.troubles for table in trouble.tables]))
        self.source_tables = [table for trouble in plan.troubles for table in trouble.source_tables]
        self.mesh, self.connector = Mesh(options.programs, directory), None
        self.erasures = Erasures(self) if plan.erases else None
        self.shared_tables = self.tables + ["customers"] * plan.erases
        self.sites, self.applications = [], []
        self.objectionable_rows = set()  # these cause a wait, so a person may give them up by name
        self.may_need_person = False  # although no trouble has to wait for one
        self.have_faults_ended = False
        self.backup = directory / "backup"  # of the source's host, after the initial load
        self.cleanup = ExitStack()
        # Until the copies are equal again, a site can keep discarded values. Work on these has no outcome that is promised.
        self._is_deciding = False
        self.journal, self._began_s = [], time.monotonic()

    @property
    def source(self):
        return self.sites[0]

    def note(self, text):
        self.journal.append(f"{time.monotonic() - self._began_s:6.1f} s  {text}")

    def run(self):
        self._set_up()
        administrator, endings, awaits_person = Administrator(self), [], False
        self.work()
        for trouble in self.plan.troubles:
            self.note(f"trouble: {trouble.name}")
            endings.append(trouble.begin(self))
            self.work()
            self.check_progress()
            if awaits_person or trouble.needs_person:
                self._check_complaint(administrator, is_known=awaits_person)
                awaits_person = True
            self._check_no_local_changes()
            self.check_mirror_heights()
            if self.erasures:
                self.erasures.check_certificates()

        self._is_deciding = True
        if awaits_person and self.random.random() < 0.5:
            administrator.decide()
            for trouble in self.plan.troubles:
                if trouble.recurs:
                    self.note(f"trouble again: {trouble.name}")
                    trouble.begin(self)
        self.note("the faults end")
        for end in filter(None, self.random.sample(endings, len(endings))):
            end()
        self.have_faults_ended = True
        administrator.settle(may_decide=awaits_person or self.may_need_person)
        self.note("the copies are equal")
        self._is_deciding = False
        self.work()
        administrator.settle(may_decide=False)
        self._check_source_tables()
        if self.erasures:
            self.erasures.check_end()
        for site in self.sites:
            site.reader.stop()
            site.terminate()
        self.check_background()
        for site in self.sites:
            site.reader.judge.check_complete(site.reader.snapshot())

    def work(self, count=12):
        for _ in range(0 if self._is_deciding else count):
            self.random.choice(self.applications).work()
            time.sleep(self.random.choice([0, 0, 0.005, 0.02]))  # varies what travels together
            self.check_background()

    def wait_until(self, condition, limit_s=None, max_pause_s=1):
        """Returns its first true value, or False after the limit. A violation that a reader finds meanwhile ends the wait."""
        began_s = time.monotonic()
        while True:
            self.check_background()
            if outcome := condition():
                return outcome
            waited_s = time.monotonic() - began_s
            if waited_s > (limit_s or self.options.patience):
                return False
            time.sleep(min(0.02 + waited_s / 4, max_pause_s))

    def lacking(self, transaction):
        return [site.name for site in self.sites if not site.reader.shows(transaction)]

    def await_arrival(self, transaction, limit_s=None):
        if not self.wait_until(lambda: not self.lacking(transaction), limit_s):
            raise Violation(Violation.PROGRESS, f'{transaction} does not arrive at {", ".join(self.lacking(transaction))}')

    def check_background(self):
        for site in self.sites:
            if site.reader and site.reader.failure:
                raise site.reader.failure
            site.check_process()

    def check_progress(self, has_lost_boundaries=False):
        """A new row of each writer must arrive everywhere, whatever else waits.

        Where the source cannot tell transactions apart, that row can count as part of one that waits. So it is in SQLite,
        and until a process has made up for a lost state. A later row must then pass.
        """
        for application in self.applications:

            def probe():
                return application.commit("probe", lambda statements: statements.insert("probes"))

            if not has_lost_boundaries and (application.site.database.product != "sqlite" or self.connector):
                self.await_arrival(probe())
                continue
            probes, deadline_s = [probe()], time.monotonic() + self.options.patience
            while not self.wait_until(lambda: not all(map(self.lacking, probes)), 0.5):
                if time.monotonic() > deadline_s:
                    raise Violation(Violation.PROGRESS, f"none of {len(probes)} probes of {application.site.name} arrives everywhere")
                probes.append(probe())

    def check_mirror_heights(self):
        """A mirror that claims a height must have the rows that the chain had then."""
        for site in self.sites:
            height, amounts = site.reader.claim() if site.is_mirror else (None, None)
            if height and (rows := differing_rows(amounts, self.mesh.amounts_at(height, self.tables))):
                raise Violation(
                    Violation.WHOLE, f"{site.name} claims the height {height}, but {len(rows)} rows differ, such as {min(rows)}"
                )

    def _check_complaint(self, administrator, is_known):
        """A wait for a person may take a moment to show. From then on, `status` must show it every time."""
        if not (administrator.complaining_sites() if is_known else self.wait_until(administrator.complaining_sites)):
            raise Violation(Violation.STATUS, "a transaction waits for a person, but `status` exits with 0 everywhere")

    def _check_no_local_changes(self):
        for site in self.sites:
            if site.writes:
                continue
            copies = json.loads(site.sync("undo", site.file, "-o", "json").stdout)
            if any(copy["action"] == "update" for copy in copies) or re.search("local change|may differ", site.status().stdout):
                raise Violation(Violation.STATUS, f"`status` or `undo` reports a local change at {site.name}, where nobody writes")

    def _check_source_tables(self):
        if PROFILES in self.source_tables and self.mesh.stores(PRIVATE_MARK):
            raise Violation(Violation.PRIVATE, "a value of profiles.secret has reached the chain")
        if self.source_tables:
            self.check_comparison(self.source)

    def check_comparison(self, site):
        """A repair that is under way is lag, like a pending change. But the first comparison that takes place must find nothing."""

        def compare():
            compared = site.sync("verify", site.file, must_succeed=False)
            return "has not repaired it yet" not in compared.stdout and compared

        if not (compared := self.wait_until(compare)):
            raise Violation(Violation.EQUAL, f"a table at {site.name} is not repaired")
        if compared.returncode:
            raise Violation(Violation.STATUS, f"`status` exits with 0 at {site.name}, but `verify` says:\n{compared.stdout}")

    def add_site(self, name, product, **role):
        site = Site(name, self.mesh, PRODUCTS[product](self.options.servers, self.directory, name), **role)
        self.cleanup.callback(site.close)
        return site

    def _set_up(self):
        plan = self.plan
        self.cleanup.callback(self.mesh.stop)
        self.mesh.create()
        if plan.source == "kafka":
            self.connector = self.cleanup.enter_context(closing(Connector(self.options.programs, self.shared_tables)))
        self.sites.append(self.add_site("source", plan.source_product, writes=True))
        for place, target in enumerate(plan.targets, 1):
            self.sites.append(
                self.add_site(
                    f"target{place}", target.removesuffix("-mirror"), writes=place < plan.writers, is_mirror=target.endswith("-mirror")
                )
            )
        for place, site in enumerate(self.sites):
            with closing(site.database.connect()) as session:
                for table in [] if site.is_mirror else self.tables:
                    for statement in create_table(table, site.database, site is self.source):
                        session(statement)
                if self.erasures and not site.is_mirror:
                    session(create_customers(site is self.source))
            if site.writes:
                self.applications.append(self.cleanup.enter_context(closing(Application(site, place, self))))
        self.applications[0].load(self.tables)
        for statement in itertools.chain(*self.source_tables):
            self.applications[0].session(statement)

        self._adopt()
        for site in self.sites[1:]:
            direction = "--mirror" if site.is_mirror else "--both-ways" if site.writes else "--receive"
            pairs = [f"shop.{table}={table}" if site.is_mirror else f"{table}=shop.{table}" for table in self.shared_tables]
            history = ["--history"] * (plan.erases and self.random.random() < 0.5)
            site.sync("init", site.file, "--db", site.database.url, *history, *(f"{direction}={pair}" for pair in pairs))
        for site in self.sites:
            site.sync("run", site.file, "--once")  # an initial load need not be whole, so the readers start after it
            if site is self.source:
                shutil.copytree(site.host.directory, self.backup)
            site.start()
            site.reader = Reader(site, self.tables, self.history, self.lock)
            site.reader.start()
            self.cleanup.callback(site.reader.stop)
        for kind in plan.exports:
            self.erasures.exports.append(Export(self, kind))
        self.note("set up")

    def _adopt(self):
        source = self.source
        if self.connector:
            options = ["--kafka", self.connector.brokers, "--topics", "erp.main.*"]
        else:
            options = ["--capture", "log" if self.plan.source == "log" else "triggers"]
        if "counters" in self.tables and not self.plan.keeps_rows:
            options += ["--counters", "counters.amount"]
        if PROFILES in self.source_tables:
            options += ["--except", "profiles.secret"]
        if self.erasures:
            options += ["--personal", "customers.name", "--personal", "customers.phone", "--erasers", "hq"]
            options += ["--except", "customers.remark"] * (not self.connector) + ["--erase-here"] * (self.plan.eraser == "sync")
        source.sync("adopt", "--file", source.file, "--db", source.database.url, "--contract", "shop", *options)
        if self.plan.writers == 2:  # both belong to the one party of the mesh, so `adopt` expects no other writer
            file = source.host.directory / source.file
            file.write_text(file.read_text().replace('direction = "capture"', 'direction = "both"'))
        if self.erasures:
            self.erasures.contract = (source.host.directory / "shop.lua").read_text()
        self.mesh.install(source.host.directory / "shop.lua", self.wait_until)
