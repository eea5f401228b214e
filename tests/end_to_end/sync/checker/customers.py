"""What should have become of the customers, whose rows are erased, and whether the findings agree with that. Pure.

Erasures are an exception to whole transactions, so the history leaves this table out. Instead, each value of a personal
column is a *mark*: a random text that is written once. A search for it thus finds exactly the copies of that value.
"""
from dataclasses import dataclass, field

from history import Violation

PERSONAL = ("name", "phone")
SHARED = ("amount", "city", *PERSONAL)
COLUMNS = (*SHARED, "remark")  # after the key. Each site has its own remark
CHAIN = "the chain"


@dataclass(eq=False)
class Customer:
    key: int | None  # None if the row is deleted
    values: dict  # of the shared columns
    remarks: dict = field(default_factory=dict)  # by site
    marks: dict = field(default_factory=dict)  # all that it ever had: the column of each
    anonymised: tuple = ()
    is_erased: bool = False
    is_renewed: bool = False  # a partner may have got it as a new row, without the remark
    is_excused: bool = False  # a person may have given up its last changes

    def marks_in(self, columns):
        return {mark for mark, column in self.marks.items() if column in columns}


@dataclass
class Order:
    operation: str
    customers: list  # whose values it erases: the row, and a deleted one that had its key
    columns: tuple
    spares_a_row: bool

    @property
    def marks(self):
        return {mark for customer in self.customers for mark in customer.marks_in(self.columns)}


@dataclass(frozen=True)
class Finding:
    place: str  # the name of a node or a copy
    store: str  # a file, a table or a topic
    mark: str
    is_topic: bool = False

    def __str__(self):
        return f"{self.place} has {self.mark} in {self.store}"


def places_in(certificate, state):
    """The kind of each one, by its name without the party."""
    return {place["name"].split("/")[-1]: place["kind"] for place in certificate["places"] if place["state"] == state}


def check_findings(order, certificate, findings):
    """The search must have begun after the certificate was fetched. An exception for topics covers no other store of that copy."""
    waiting, excepted = places_in(certificate, "waiting"), places_in(certificate, "excepted")

    def is_named(finding):
        return finding.place in waiting or finding.place in excepted and (finding.is_topic or excepted[finding.place] != "topics")

    if unnamed := sorted(str(finding) for finding in findings if finding.mark in order.marks and not is_named(finding)):
        raise Violation(
            Violation.ERASED,
            f'{"; ".join(unnamed[:4])}. The certificate of {order.operation} waits for {list(waiting)}, ' f"and excepts {list(excepted)}",
        )


def check_final_certificate(order, certificate, kinds, may_keep=frozenset()):
    """`kinds` has the kind of each node and copy. Only topics and spared rows cannot be erased, unless a person has decided so."""
    kept = may_keep & places_in(certificate, "excepted").keys()
    erased = {name: kind for name, kind in kinds.items() if kind != "topics" and name not in kept}
    excepted = sorted([kind for name, kind in kinds.items() if name not in erased] + ["spared_rows"] * order.spares_a_row)
    if (
        places_in(certificate, "erased") != erased
        or sorted(places_in(certificate, "excepted").values()) != excepted
        or certificate["verdict"] != ("complete_except" if excepted else "complete")
    ):
        raise Violation(
            Violation.CONFIRMED,
            f"{order.operation} should be erased at {list(erased)}, except for {excepted}, "
            f'but the verdict is {certificate["verdict"]}, with {certificate["places"]}',
        )


def difference(customers, place, rows):
    """`rows` has the values of each key at a site, or on the chain. Returns what is wrong with them, if anything."""
    expected = {customer.key: customer for customer in customers if customer.key and not customer.is_erased}
    if not any(customer.is_excused for customer in customers) and (extra := rows.keys() - expected.keys()):
        return f"{place} has the customer {min(extra)} = {rows[min(extra)]}, who should be gone"
    for key, customer in expected.items():
        if customer.is_excused:
            continue
        if key not in rows:
            return f"{place} lacks the customer {key} = {customer.values}"
        for column, found in rows[key].items():
            if column in customer.anonymised:  # only a database may have a placeholder; a new row has the application's own blank
                wanted, is_right = (
                    None,
                    found is None or place != CHAIN and found not in customer.marks or customer.is_renewed and found == "",
                )
            elif column == "remark":
                wanted = customer.remarks.get(place)
                is_right = found == wanted or found is None and customer.is_renewed
            else:
                wanted = customer.values[column]
                is_right = found == wanted
            if not is_right:
                return f"at {place}, the {column} of the customer {key} is {found!r} instead of {wanted!r}"
    return None
