"""The base of tests that change tokens, users and ACLs while their own connections use them."""

import contextlib

from group_case import GroupCase

# isort: split
from connection import Connection
from security_scenarios import CLUSTER, OPERATIONS, TOPIC, acl, credential, log_in


def allow(user, operation, name="*", kind=TOPIC):
    return acl(user, name, type=kind, operation=OPERATIONS[operation])


def allow_administration(user):
    return allow(user, "Alter", "kafka-cluster", CLUSTER)


class RightsCase(GroupCase):
    def start_secured(self, count=1):
        self.start_with_orders(count, needs_token=True, admin_requires_token=True)

    def dial(self, node=None):
        client = self.enterContext(contextlib.closing(Connection(int((node or self.cluster.leader()).kafka.split(":")[1]), set())))
        client.socket.settimeout(self.patience_s)
        return client

    def as_token(self, token, node=None):
        client = self.dial(node)
        client.call("SaslHandshake", mechanism="PLAIN")
        self.assertEqual(client.call("SaslAuthenticate", data=f"\0user\0{token}".encode())["error"], "NONE")
        return client

    def as_user(self, user, node=None, **secret):
        client = self.dial(node)
        self.assertEqual(log_in(client, credential(user, **secret)), "accepted")
        return client

    def administer(self, api, **fields):
        """Repeats the request until it succeeds, because a busy machine can delay a commit or cause an election."""
        def attempt():
            response = self.connect().call(api, **fields)
            return isinstance(response, dict) and all(
                each["error"] in ("NONE", "RESOURCE_NOT_FOUND") for each in response.get("results", response.get("users")))

        self.wait_until(attempt, api)

    def add_user(self, user, *acls):
        self.administer("AlterUserScramCredentials", upsertions=[credential(user)])
        self.administer("CreateAcls", acls=list(acls))

    def topic_names(self):
        return {topic["name"] for topic in self.connect().call("Metadata", 8, topics=None)["topics"]}
