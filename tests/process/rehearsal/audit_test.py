"""Each rule of the rehearsal's audit fails a history that breaks it."""

import unittest

from audit import Audit, record_id, value_of
from job_audit import POISON_EVERY, JobAudit
from transaction_audit import TransactionAudit


class AuditTest(unittest.TestCase):
    def setUp(self):
        self.found = []
        self.audit = Audit(lambda kind, _: self.found.append(kind))

    def read(self, *numbers, first=0):
        """The record at offset N was stored at 100 x N seconds."""
        for offset, number in enumerate(numbers, first):
            self.audit.read("reader", 0, offset, value_of(record_id(1, number)), 100_000 * offset)

    def test_a_redelivery_is_no_violation(self):
        self.audit.place(0, 1, record_id(1, 1))
        self.read(0, 1, 2)
        self.read(1, first=1)
        self.audit.check_idempotent(1)
        self.audit.check_all_accounted_for()
        self.assertEqual((self.found, self.audit.unread_by("reader")), ([], 0))

    def test_another_record_at_an_acknowledged_offset(self):
        self.audit.place(0, 0, record_id(1, 7))
        self.read(0)
        self.assertEqual(self.found, ["record replaced"])

    def test_an_acknowledged_record_that_never_arrives(self):
        self.audit.place(0, 1, record_id(1, 1))
        self.read(0)
        self.assertEqual(self.audit.unread_by("reader"), 1)

    def test_a_changed_byte(self):
        self.audit.read("reader", 0, 0, value_of(1)[:-1] + b"!")
        self.assertEqual(self.found, ["record altered"])

    def test_a_gap(self):
        self.read(1, first=1)
        self.audit.check_all_accounted_for()
        self.assertEqual(self.found, ["records skipped", "record not accounted for"])

    def test_an_idempotent_producer_is_neither_reordered_nor_doubled(self):
        self.read(1, 0, 1)
        self.audit.check_idempotent(1)
        self.assertEqual(self.found, ["records reordered", "record doubled"])

    def test_a_cause_excuses_only_the_next_copy(self):
        self.read(0, 0, 0, 0)
        self.assertEqual(self.audit.check_duplicates(1, [150]), 1)
        self.assertEqual(self.found, ["record doubled"] * 2)

    def test_transactions(self):
        for compacts, records, violations, unread in (
                (False, range(400), [], 0), (False, range(1, 400), [], 1), (True, range(69, 400), [], 0), (True, range(70, 400), [], 1),
                (False, range(401), ["aborted record delivered"], 0), (False, [*range(400), 0], ["record doubled"], 0),
                (False, [1, 0, *range(2, 400)], ["records reordered"], 0)):
            self.found.clear()
            audit = TransactionAudit(self.audit.report, compacts)
            for transaction in range(4):
                audit.commit(transaction)
            for offset, record in enumerate(records):
                audit.read("reader", 0, offset, value_of(record))
            audit.check()
            self.assertEqual((self.found, audit.unread_by("reader")), (violations, unread))

    def test_jobs(self) -> None:
        audit, poison = JobAudit(self.audit.report), POISON_EVERY - 1
        for worker, group in (("a", "native"), ("b", "native"), ("c", "kafka")):
            audit.add_worker(worker, group)
        for job in (0, poison):
            audit.publish(job)
            audit.start("a", job, 0)
        audit.acknowledge("a", 0)
        audit.acknowledge("c", 0)
        audit.check_dead_letters([("1", poison), ("2", poison)])
        self.assertEqual((self.found, audit.unread_by("b"), audit.unread_by("c")), ([], 0, 2))
        audit.start("b", 0, 1)
        audit.acknowledge("b", 0)
        for jobs in ([], [0, poison], [poison, poison]):
            audit.check_dead_letters([("1", poison), *(("2", job) for job in jobs)])
        self.assertEqual(self.found, ["job delivered early", "settled job returned", *["wrong dead letters"] * 3])


if __name__ == "__main__":
    unittest.main()
