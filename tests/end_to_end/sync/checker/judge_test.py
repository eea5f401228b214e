"""Shows that each check of the judge can fail, and that it accepts what the promises allow. It needs no server."""
import base64
import gzip
import struct
import unittest

import lz4.block

import search
from customers import CHAIN, Customer, Finding, Order, check_final_certificate, check_findings, difference
from history import History, Violation
from judge import Judge

A, B, C, ORDER, COUNTER = ("accounts", 1), ("accounts", 2), ("accounts", 3), ("orders", 1), ("counters", 1)
START = {A: 1, B: 2, C: 3, COUNTER: 0}


def image(amount):
    return None if amount is None else (amount,)


class JudgeTest(unittest.TestCase):
    def setUp(self):
        self.history = History()
        self.commit(None, {row: (None, START[row]) for row in (A, B, C)}, {COUNTER: 0})
        self.judge = Judge(self.history, "reader")

    def commit(self, site, amounts, additions=()):
        """`amounts` has (before, after) for each row."""
        return self.history.record(site, "test", {row: tuple(map(image, pair)) for row, pair in amounts.items()}, additions)

    def book(self, site, key, amount):
        self.commit(site, {("bookings", key): (None, amount)}, {COUNTER: amount})
        return {("bookings", key): amount}

    @staticmethod
    def snapshot(amounts):
        """`amounts` has the rows that differ from the start."""
        return [(*row, amount) for row, amount in (START | amounts).items() if amount is not None]

    def accepts(self, amounts):
        self.judge.check(self.snapshot(amounts))

    def rejects(self, amounts, promise, check=None):
        with self.assertRaises(Violation) as caught:
            (check or self.judge.check)(self.snapshot(amounts))
        self.assertEqual(caught.exception.promise, promise)

    def test_a_transaction_is_whole_or_absent(self):
        self.commit("hq", {A: (1, 10), B: (2, 20)})
        self.accepts({})
        self.rejects({A: 10}, Violation.WHOLE)
        self.accepts({A: 10, B: 20})

    def test_only_unrelated_transactions_pass_an_earlier_one(self):
        self.commit("hq", {A: (1, 10), B: (2, 20)})
        self.commit("hq", {A: (10, 11)})
        self.commit("hq", {C: (3, 30)})
        self.accepts({C: 30})
        self.rejects({A: 11, C: 30}, Violation.WHOLE)

    def test_a_value_that_nobody_has_committed(self):
        self.rejects({A: 99}, Violation.WHOLE)
        with self.assertRaises(Violation):
            self.commit("hq", {A: (99, 100)})

    def test_a_delete_belongs_to_its_transaction(self):
        self.commit("hq", {A: (1, None), B: (2, 20)})
        self.rejects({A: None}, Violation.WHOLE)
        self.rejects({B: 20}, Violation.WHOLE)
        self.accepts({A: None, B: 20})

    def test_an_absent_row_is_deleted_only_if_its_insert_has_arrived(self):
        self.commit("hq", {ORDER: (None, 5), A: (1, 10)})
        self.commit("hq", {ORDER: (5, None), B: (2, 20)})
        self.accepts({})
        self.rejects({A: 10}, Violation.WHOLE)
        self.rejects({B: 20}, Violation.WHOLE)
        self.accepts({A: 10, B: 20})

    def test_a_row_vanishes(self):
        self.rejects({A: None}, Violation.WHOLE)

    def test_only_a_restore_takes_a_received_transaction_back(self):
        self.commit("hq", {A: (1, 10)})
        self.accepts({A: 10})
        self.rejects({}, Violation.ONCE)
        self.judge.forget()
        self.accepts({})

    def test_a_site_may_take_back_its_own_transaction(self):
        self.commit("reader", {A: (1, 10)})
        self.accepts({A: 10})
        self.accepts({})

    def test_a_row_is_doubled(self):
        self.rejects({}, Violation.ONCE, lambda snapshot: self.judge.check(snapshot + snapshot[:1]))

    def test_a_discard_takes_a_whole_transaction(self):
        self.commit("hq", {A: (1, 10)})
        self.commit("coop", {A: (1, 11), B: (2, 20)})
        self.history.note_discard("coop")
        self.rejects({A: 10, B: 20}, Violation.WHOLE)
        self.judge.check_complete(self.snapshot({A: 10}))

    def test_only_the_side_that_a_person_chooses_overwrites_the_other(self):
        self.commit("hq", {A: (1, 10), C: (3, 30)})
        self.commit("coop", {A: (1, 11), B: (2, 20)})
        self.rejects({A: 11, B: 20, C: 30}, Violation.WHOLE)
        self.history.note_overwrite("coop")
        self.rejects({A: 10, B: 20, C: 30}, Violation.WHOLE)
        self.rejects({A: 11, C: 30}, Violation.WHOLE)
        self.accepts({A: 11, B: 20, C: 30})

    def test_a_person_gives_up_only_the_named_rows_and_no_later_change(self):
        self.commit("hq", {A: (1, 10), B: (2, 20), C: (3, 30)})
        self.history.excuse([A])
        self.commit("hq", {A: (10, 11), B: (20, 21)})
        self.rejects({B: 20}, Violation.WHOLE)
        self.accepts({B: 20, C: 30})
        self.rejects({B: 21, C: 30}, Violation.WHOLE)

    def test_equal_copies_lack_a_transaction(self):
        self.commit("hq", {A: (1, 10)})
        self.rejects({}, Violation.ONCE, self.judge.check_complete)

    def test_a_counter_is_the_sum_of_the_shown_additions(self):
        booking = self.book("hq", 1, 5)
        self.rejects(booking, Violation.WHOLE)
        self.rejects({COUNTER: 5}, Violation.WHOLE)
        self.rejects(booking | {COUNTER: 10}, Violation.ONCE)
        self.accepts(booking | {COUNTER: 5})

    def test_additions_pass_only_those_of_other_sites(self):
        self.book("hq", 1, 5)
        later, foreign = self.book("hq", 2, 7), self.book("coop", 3, 11)
        self.rejects(later | {COUNTER: 7}, Violation.WHOLE)
        self.accepts(foreign | {COUNTER: 11})


class ErasureTest(unittest.TestCase):
    def setUp(self):
        self.ada = Customer(
            1,
            {"city": "Jinan", "name": "ADA", "phone": "NEW"},
            {"erp": "good"},
            {"ADA": "name", "OLD": "phone", "NEW": "phone"},
            ("phone",),
        )
        self.order = Order("1", [self.ada], ("phone",), spares_a_row=False)

    @staticmethod
    def certificate(verdict, **places):
        return {
            "verdict": verdict,
            "places": [{"name": f"hq/{name}", "kind": kind, "state": state} for name, (kind, state) in places.items()],
        }

    def test_an_erased_value_may_be_only_in_named_places(self):
        certificate = self.certificate("waiting", erp=("database", "erased"), crm=("database", "waiting"), bus=("topics", "excepted"))
        check_findings(
            self.order, certificate, [Finding("crm", "table", "OLD"), Finding("bus", "topic", "OLD", True), Finding("erp", "table", "ADA")]
        )
        for place in "erp", "bus", "unnamed":
            self.assertRaises(Violation, check_findings, self.order, certificate, [Finding(place, "file", "OLD")])

    def test_only_topics_and_spared_rows_stay_exceptions(self):
        kinds = {"erp": "database", "bus": "topics"}
        right = self.certificate("complete_except", erp=("database", "erased"), bus=("topics", "excepted"))
        check_final_certificate(self.order, right, kinds)
        for wrong in (
            right | {"verdict": "complete"},
            self.certificate("complete_except", bus=("topics", "excepted")),
            self.certificate("complete_except", erp=("database", "excepted"), bus=("topics", "excepted")),
        ):
            self.assertRaises(Violation, check_final_certificate, self.order, wrong, kinds)
        self.order.spares_a_row = True
        self.assertRaises(Violation, check_final_certificate, self.order, right, kinds)

    def test_a_row_loses_only_the_anonymised_fields(self):
        row = {"city": "Jinan", "name": "ADA", "phone": "***", "remark": "good"}
        self.assertIsNone(difference([self.ada], "erp", {1: row}))
        for rows in {}, {1: row, 2: row}, *({1: row | change} for change in ({"phone": "OLD"}, {"name": None}, {"remark": None})):
            self.assertTrue(difference([self.ada], "erp", rows))

    def test_no_placeholder_reaches_the_chain(self):
        self.assertIsNone(difference([self.ada], CHAIN, {1: {"phone": None}}))
        self.assertTrue(difference([self.ada], CHAIN, {1: {"phone": "***"}}))

    def test_the_search_decodes(self):
        mark = "GHIJKLMNOPQRSTUVWX"
        plain = (mark[:9] + "-" * 2000 + mark + "-" * 100).encode()
        piece = bytes(8) + lz4.block.compress(plain, store_size=False)
        record = bytes(8) + struct.pack(">III", len(plain), 32 << 10, len(piece)) + piece
        for name, content in (
            ("data.mdb", record),
            ("1.gz", gzip.compress(plain)),
            ("a", plain.hex().encode()),
            ("a", base64.b64encode(plain)),
        ):
            self.assertNotIn(mark.encode(), content)
            self.assertEqual(search.marks_in(search.decoded(name, content), [mark, mark[::-1]]), {mark})


if __name__ == "__main__":
    unittest.main()
