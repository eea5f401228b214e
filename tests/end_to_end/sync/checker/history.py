"""What the applications have committed, and what people have decided. Pure; the caller locks.

A row is (table, key), and an image is the tuple of its values. The workload never gives a row the same image twice,
and deletes a row at most once. So an image names the change that wrote it. Each change also names the one that it has
replaced at its site. The changes of a row thus form a tree, which branches at conflicts and after discards.
"""
from __future__ import annotations

from dataclasses import dataclass, field


class Violation(Exception):
    """A broken promise, with the evidence."""

    WHOLE, EQUAL, STATUS, BOUNDED = "1 (whole)", "2 (it ends equal)", "3 (status is true)", "4 (bounded)"
    ONCE, PROGRESS = "that a change takes effect once", "that unrelated work goes on"
    PRIVATE = "that only shared columns leave"
    ERASED, UNTOUCHED = "that an erased value is only where the certificate says", "that an erasure changes nothing else"
    CONFIRMED = "that each copy confirms an erasure"

    def __init__(self, promise, evidence):
        super().__init__(f"the promise {promise} is broken: {evidence}")
        self.promise = promise


def describe(row, image):
    return f"{row[0]} {row[1]} " + ("absent" if image is None else f"= {image!r:.80}")


@dataclass(eq=False)
class Change:
    transaction: Transaction
    row: tuple
    image: tuple | None  # None for a delete
    parent: Change | None

    def lineage(self):
        """This change, and all that it builds on."""
        change = self
        while change:
            yield change
            change = change.parent


@dataclass(eq=False)
class Transaction:
    number: int
    site: str | None  # None for the rows that exist at the start
    purpose: str
    changes: list[Change] = field(default_factory=list)
    additions: dict = field(default_factory=dict)  # by the row of a counter
    may_overwrite: bool = False  # a person has let it win conflicts

    def __str__(self):
        return f"transaction {self.number} ({self.purpose}, at {self.site})"


class History:
    def __init__(self):
        self.transactions = []
        self.counters = set()
        self.discarding_sites = set()
        self._changes = {}  # by (row, image)
        self._excused_through = {}  # by row: the number of a transaction

    def record(self, site, purpose, images, additions=()):
        """`images` has (before, after) for each row. Call it before the commit, which readers can see at once."""
        transaction = Transaction(len(self.transactions), site, purpose, additions=dict(additions))
        for row, (before, after) in images.items():
            if before == after:
                continue
            parent = before and self.change_of(row, before)
            if before and not parent:
                raise Violation(Violation.WHOLE, f"the application at {site} has read {describe(row, before)}, which nobody has committed")
            assert not self.change_of(row, after), f"the workload repeats {describe(row, after)}"
            transaction.changes.append(Change(transaction, row, after, parent))
        self._changes.update({(change.row, change.image): change for change in transaction.changes})
        self.counters.update(transaction.additions)
        self.transactions.append(transaction)
        return transaction

    def change_of(self, row, image):
        return self._changes.get((row, image))

    def note_discard(self, site):
        """Transactions of this site may never arrive. Each must still be whole or absent."""
        self.discarding_sites.add(site)

    def note_overwrite(self, site):
        for transaction in self.transactions:
            transaction.may_overwrite |= transaction.site == site

    def excuse(self, rows):
        """A person has given these rows up, or repairs them. That parts their changes so far from their transactions."""
        self._excused_through.update(dict.fromkeys(rows, len(self.transactions) - 1))

    def is_excused(self, transaction, row):
        return transaction.number <= self._excused_through.get(row, -1)
