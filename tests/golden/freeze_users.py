#!/usr/bin/env python3
"""Writes tests/golden/data/format-4/users.tar.xz: a single node with SCRAM users and ACLs.

usage: freeze_users.py BIN_DIRECTORY Freeze.test_freeze

tests/process/kafka/users_test.py reads it. An existing archive is never overwritten.
"""

import json
import sys
from pathlib import Path

from freeze_format import pack

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "process/kafka"))
import users_test
from kafka_case import main
from users_test import ADMIN, BILLING, FROZEN_USERS, GRANTS, ROOT, SHOP, binding, results


class Freeze(users_test.Users):
    def test_freeze(self):
        self.assertFalse(FROZEN_USERS.exists(), "frozen data does not change")
        [node] = self.prepare_secured().nodes
        node.config.write_text(json.dumps(json.loads(node.config.read_text()) | {"metadata_snapshot_records": 64}))
        self.cluster.start().create_topic("orders")
        admin, revoked = self.admin(**self.login(*ROOT)), ("billing", "WRITE", "TOPIC", "orders")
        self.set_password(admin, *SHOP)
        self.set_password(admin, "SCRAM-SHA-256", "gone", "secret")
        results(admin.create_acls([binding(*GRANTS[0]), binding(*revoked)]))
        # Those are in a snapshot, and the later changes in the log.
        while not any(node.data.glob("metadata/mmms-*.bin")):
            self.cluster.cli("topics", "create", "passing")
            self.cluster.cli("topics", "delete", "passing", "--yes")
        self.set_password(admin, *BILLING)
        results(admin.alter_user_scram_credentials([ADMIN.UserScramCredentialDeletion("gone", ADMIN.ScramMechanism.SCRAM_SHA_256)]))
        results(admin.create_acls([binding(*each) for each in GRANTS[1:]]))
        results(admin.delete_acls([binding(*revoked, make=ADMIN.AclBindingFilter)]))
        node.process.terminate()
        node.process.wait()
        pack(node.data, FROZEN_USERS)


if __name__ == "__main__":
    main()
