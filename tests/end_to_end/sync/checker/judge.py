"""Decides whether the history explains the snapshots of one site. Pure.

A site *shows* a transaction if any row has its image, or one that builds on it. Every other row of that transaction
must then show it too. This one rule also finds a transaction that has passed an earlier one: the later image builds on
the earlier change, so the earlier transaction counts as shown, and its other rows lack it.

An absent row is ambiguous, because it may not have arrived yet. It counts as deleted only if a shown transaction
has changed it. A counter names no transaction. So each addition comes with an ordinary row, and the counter must be
the sum of the additions that are shown.
"""
from collections import Counter

from history import Violation, describe


def index(snapshot):
    """The images by row. A snapshot is a list of (table, key, values...)."""
    images = {line[:2]: line[2:] for line in snapshot}
    if len(images) < len(snapshot):
        (table, key), count = Counter(line[:2] for line in snapshot).most_common(1)[0]
        raise Violation(Violation.ONCE, f"{table} has the row {key} {count} times")
    return images


def differing_rows(one, other):
    return {row for row, _ in one.items() ^ other.items()}


class Judge:
    def __init__(self, history, site):
        self.history, self.site = history, site
        self.shown = set()  # in the last snapshot

    def forget(self):
        """For a database that is restored from a backup."""
        self.shown = set()

    def check(self, snapshot):
        """Raises a Violation. What the site has received once, it must keep."""
        received = {transaction for transaction in self.shown if transaction.site != self.site}
        self._check(index(snapshot), received, Violation.ONCE, "has shown before")

    def check_complete(self, snapshot):
        """When the copies are equal, they must have every transaction that nobody can have discarded."""
        kept = {each for each in self.history.transactions if each.site not in self.history.discarding_sites}
        self._check(index(snapshot), kept, Violation.ONCE, "must have")

    def _check(self, images, required, promise, reason):
        lineages, witnesses = self._trace(images, {self.history.transactions[0], *required})
        for transaction in sorted(witnesses, key=lambda each: each.number):
            if transaction.site == self.site:
                continue  # the promise is about what a site receives
            for change in transaction.changes:
                if self._is_accounted_for(change, lineages.get(change.row, ())):
                    continue
                lack = f"it has {describe(change.row, images.get(change.row))} instead of {describe(change.row, change.image)}"
                if witness := witnesses[transaction]:
                    raise Violation(
                        Violation.WHOLE,
                        f"{self.site} shows a part of {transaction}: {describe(witness.row, witness.image)} "
                        f"is from {witness.transaction}, but {lack}",
                    )
                raise Violation(promise, f"{self.site} lacks {transaction}, which it {reason}: {lack}")
        self._check_counters(images, witnesses)
        self.shown = set(witnesses)

    def _trace(self, images, required):
        """Returns the changes that each row shows, and for each shown transaction the change that proves it, if any."""
        lineages, witnesses, unvisited = {}, dict.fromkeys(required), list(required)

        def reveal(newest):
            lineages[newest.row] = set(newest.lineage())
            for change in lineages[newest.row]:
                if not self.history.is_excused(change.transaction, change.row):
                    if change.transaction not in witnesses:
                        unvisited.append(change.transaction)
                    witnesses[change.transaction] = witnesses.get(change.transaction) or newest

        for row, image in images.items():
            if row in self.history.counters:
                continue
            change = self.history.change_of(row, image)
            if not change:
                raise Violation(Violation.WHOLE, f"{self.site} has {describe(row, image)}, which nobody has committed")
            reveal(change)
        while unvisited:
            for change in unvisited.pop().changes:
                if change.row not in lineages and (delete := self.history.change_of(change.row, None)):
                    reveal(delete)
        return lineages, witnesses

    def _is_accounted_for(self, change, lineage):
        if change in lineage or self.history.is_excused(change.transaction, change.row):
            return True
        rivals = set(lineage).difference(change.lineage())
        return any(rival.transaction.may_overwrite for rival in rivals)

    def _check_counters(self, images, shown):
        history = self.history
        if self.site in history.discarding_sites:
            return  # a discard takes additions back, but leaves the rows that came with them
        for row in history.counters:
            adders = [transaction for transaction in history.transactions if row in transaction.additions]
            if any(history.is_excused(each, other) for each in adders for other in (row, *(change.row for change in each.changes))):
                continue
            expected, found = sum(each.additions[row] for each in adders if each in shown), images.get(row, (None,))[0]
            if found != expected:
                is_doubled = any(expected + each.additions[row] == found for each in adders if each in shown)
                raise Violation(
                    Violation.ONCE if is_doubled else Violation.WHOLE,
                    f"the counter {row[1]} is {found} at {self.site}, but the transactions there add up to {expected}",
                )
            first_missing = {}  # by site: additions of different sites commute
            for each in adders:
                if each not in shown:
                    first_missing.setdefault(each.site, each)
                elif each.site in first_missing and each.site not in history.discarding_sites:
                    raise Violation(
                        Violation.WHOLE,
                        f"{self.site} shows {each} without {first_missing[each.site]}, " f"which has changed the counter {row[1]} before",
                    )
